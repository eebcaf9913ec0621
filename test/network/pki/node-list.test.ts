import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { hostPortPattern } from '../../../src/api/member-fields.ts';
import { formatNode, hostPort, parseNodes } from '../../../src/network/pki/node-list.ts';
import { SetupError } from '../../../src/network/pki/setup-error.ts';

const parsed = (list: string) => parseNodes(list.split(',')).map(formatNode).join(',');

test.each([
  ['n1=10.0.0.1,n2=10.0.0.2', 'n1=10.0.0.1:7001:7101,n2=10.0.0.2:7001:7101'],
  ['n1=db.example.com:443:9000', 'n1=db.example.com:443:9000'],
  [' n1 = DB.Example.com. ', 'n1=db.example.com:7001:7101'],
  ['n1=bücher.example', 'n1=xn--bcher-kva.example:7001:7101'],
  ['a=h@eu-1a,b=[::1]:1:2 @ Zürich 2,c=fd00::3@1', 'a=h:7001:7101@eu-1a,b=[::1]:1:2@Zürich 2,c=[fd00::3]:7001:7101@1'],
  ['n1=my_service', 'n1=my_service:7001:7101'],
  ['n1=[2001:DB8:0::1]:1:2,n2=[::1],n3=fd00::3', 'n1=[2001:db8::1]:1:2,n2=[::1]:7001:7101,n3=[fd00::3]:7001:7101'],
  ['a=localhost,b=127.0.0.1,c=localhost', 'a=localhost:7001:7101,b=127.0.0.1:7002:7102,c=localhost:7003:7103'],
  ['a=h,b=h:7001:7102', 'a=h:7003:7103,b=h:7001:7102'],
])('%s means %s', (list, expected) => expect(parsed(list)).toBe(expected));

test.each([
  ['10.0.0.1', /Write ID=HOST/],
  ['n1=', /Write ID=HOST/],
  ['n1=h:7001', /HOST:HTTPPORT:PEERPORT/],
  ['n1=https://h:7001', /Write ID=HOST/],
  ['n1=::1:7001:7101', /in brackets/],
  ['n1=h@', /invalid zone/],
  ['n1=h@a:1:2', /invalid zone/],
  ['n1@a=h', /invalid zone/],
  ['n1=root@10.0.0.1', /invalid zone/],
  ['=h', /invalid node id/],
  ['..=h', /invalid node id/],
  ['../n1=h', /invalid node id/],
  ['n1=h:0:1', /1 to 65535/],
  ['n1=h:1:65536', /1 to 65535/],
  ['n1=0.0.0.0', /wildcard/],
  ['n1=[0::0]', /wildcard/],
  ['n1=10.0.1', /not a valid host/],
  ['n1=10.0.0.256', /not a valid host/],
  ['n1=h/path', /not a valid host/],
  ['n1=*.example.com', /not a valid host/],
  ['n1=a..b', /not a valid host/],
  ['n1=[fe80::1%eth0]', /not a valid host/],
  ['n1=a,N1=b', /N1 is taken/],
  ['n1=h:1:1', /n1 cannot use h:1/],
  ['n1=h:1:2,n2=H:2:3', /n2 cannot use h:2: n1 uses it/],
])('%s is refused', (list, message) => expect(() => parsed(list)).toThrow(message));

test('a later node avoids the ids and ports of existing ones', () => {
  const existing = parseNodes(['n1=h', 'n2=h']);
  expect(parseNodes(['n3=h'], existing).map(formatNode)).toEqual(['n3=h:7003:7103']);
  expect(() => parseNodes(['n2=other'], existing)).toThrow(/n2 is taken/);
});

test('any text is refused, or gives an address that nodes accept and that parses to itself', async () => {
  const pieces = fc.constantFrom(...'a B 1 0x 255 7001 . - _ : :: [ ] = % / ü ß ①'.split(' '), ' ', '\n');
  const hosts = fc.oneof(fc.string({ unit: pieces, maxLength: 6 }), fc.ipV4Extended(), fc.ipV6(), fc.domain());
  let accepted = 0;
  const property = fc.property(hosts, fc.constantFrom('', ':1:2'), (host, ports) => {
    let nodes;
    try {
      nodes = parseNodes([`n1=${host}${ports}`]);
    } catch (error) {
      expect(error).toBeInstanceOf(SetupError);
      return;
    }
    accepted += 1;
    const address = hostPort(nodes[0]!.host, nodes[0]!.httpPort);
    expect(address).toMatch(new RegExp(hostPortPattern));
    expect(new URL(`https://${address}`).host).toBe(address);
    expect(parseNodes(nodes.map(formatNode))).toEqual(nodes);
  });
  await fc.assert(property, { numRuns: 2000 });
  expect(accepted).toBeGreaterThan(500);
});
