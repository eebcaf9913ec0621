/** Groups the commands by task in `flotilla --help`, and gives each its examples. Tests check that these parse. */
import type { Command } from 'commander';

type Examples = Readonly<Record<string, readonly string[]>>;

/** In the order of the help. The examples of a command with subcommands cover each of those. */
export const helpGroups: Readonly<Record<string, Examples>> = {
  'Run nodes': {
    dev: ['flotilla dev', 'flotilla dev --nodes 1 --partitions auto --ephemeral'],
    start: ['flotilla start --config n1.json', 'flotilla start --node-id n4 --data data/n4 --join http://db1:7001'],
    config: ['flotilla config --config n1.json --set logLevel=debug', 'flotilla config --describe storage'],
  },
  'Read and write keys': {
    put: ['flotilla put greeting hello --ttl 1h', 'flotilla put logo - --content-type image/png < logo.png'],
    get: ['flotilla get greeting', 'flotilla get greeting --data ./app-data'],
    del: ['flotilla del greeting visits', 'flotilla del --prefix session/ --dry-run'],
    increment: ['flotilla increment visits', 'flotilla increment stock -3'],
    touch: ['flotilla touch session/42 30m'],
    txn: [
      `flotilla txn '{"compare":[{"key":"a","value":"1"}],"then":[{"op":"put","key":"a","value":"2"}]}'`,
      'flotilla txn transfer.json --json',
    ],
    scan: ['flotilla scan user/ --values --limit 10'],
    count: ['flotilla count user/'],
    watch: [
      'flotilla watch config/ --initial',
      'flotilla watch config/ -- ./reload.sh',
      `flotilla watch --key config/motd --initial -- sh -c 'cat > motd.txt'`,
    ],
    cursor: ['flotilla cursor config/'],
    env: ['flotilla env app/ -- node server.js', 'flotilla env app/ --json', 'eval "$(flotilla env app/)"'],
  },
  'Coordinate processes': {
    lock: ['flotilla lock deploy --wait 1m -- ./deploy.sh production'],
    locks: ['flotilla locks', 'flotilla locks deploy'],
    elect: ['flotilla elect scheduler 10.0.0.5:8080', 'flotilla elect scheduler --observe'],
    lease: [
      'flotilla lease grant 30s',
      'flotilla lease keepalive "$id"',
      'flotilla lease get "$id" --keys',
      'flotilla lease list',
      'flotilla lease revoke "$id"',
      'flotilla lease revoke --owner "$token_id"',
    ],
    queue: [
      'flotilla queue list',
      'flotilla queue jobs mail --state dead',
      'flotilla queue show mail "$id"',
      'flotilla queue show shop/mail --data ./app-data',
      `flotilla queue add mail '{"to":"ada"}' --delay 5m`,
      'flotilla queue retry mail --all',
      'flotilla queue cancel mail "$id"',
      'flotilla queue clear mail --state dead',
      'flotilla queue unschedule mail digest',
      'flotilla queue pause mail',
      'flotilla queue resume mail',
    ],
  },
  'Back up and migrate': {
    backup: [
      'flotilla backup nightly.ndjson.gz',
      'flotilla backup --verify nightly.ndjson.gz',
      'flotilla backup s3://backups/shop --follow',
      'flotilla backup s3://backups/shop --list --prefix user/',
    ],
    restore: [
      'flotilla restore nightly.ndjson.gz --server new1:7001',
      'flotilla restore s3://backups/shop --at "10m ago" --server new1:7001',
    ],
    export: ['flotilla export user/ --output users.jsonl', 'flotilla export | flotilla import - --server other:7001'],
    import: [
      'flotilla import settings.yaml --into app/ --prune --dry-run',
      'flotilla import s3://backups/shop --at "10m ago" --prefix user/ --prune',
      'flotilla import users.jsonl --dry-run',
      `etcdctl get --prefix '' -w json | flotilla import -`,
      'consul kv export | flotilla import - --if-absent',
    ],
  },
  'Inspect the cluster': {
    status: ['flotilla status --server db1:7001'],
    doctor: ['flotilla doctor', 'flotilla doctor --strict --json'],
    top: ['flotilla top', 'flotilla top user/ --sort written --last 1m', 'flotilla top --caller checkout --json'],
    du: ['flotilla du', 'flotilla du session: --delimiter :'],
    changes: [
      'flotilla changes config/limit',
      'flotilla changes user/ --limit 100',
      'flotilla changes logo --value 1207 > logo.png',
    ],
    console: ['flotilla console --data ./app-data'],
    events: ['flotilla events'],
    history: ['flotilla history', 'flotilla history --last 30m --json'],
    ops: ['flotilla ops', 'flotilla ops --waiting --json'],
    locate: [`flotilla locate user/1 '{user/1}/cart'`],
  },
  'Change the cluster': {
    node: [
      'flotilla node ls',
      'flotilla node add n4 --http http://10.0.0.4:7001 --peer 10.0.0.4:7101 --label zone=a',
      'flotilla node drain n2 --dry-run',
      'flotilla node drain n2 --cancel',
      'flotilla node readmit n2',
      'flotilla node prepare-stop n2',
    ],
    partition: [
      'flotilla partition ls',
      'flotilla partition transfer 3 n2',
      'flotilla partition split 3 --dry-run',
      'flotilla partition count 16 --wait',
      'flotilla partition auto on',
      'flotilla partition cancel 3',
    ],
    rebalance: ['flotilla rebalance --dry-run'],
    replicas: ['flotilla replicas 3 --dry-run', 'flotilla replicas 3 --wait'],
    upgrade: ['flotilla upgrade status', 'flotilla upgrade finalize'],
  },
  'Secure the cluster': {
    init: [
      'flotilla init --nodes n1=db1,n2=db2,n3=db3 --out cluster',
      'flotilla init --nodes a=db1,b=db2,c=db3 --cores 8 --out cluster',
      'flotilla init --nodes a=db1,b=db2,c=db3 --nodes-per-host 4 --out cluster',
    ],
    bootstrap: ['flotilla bootstrap --data n1/data'],
    cert: [
      'flotilla cert issue n4=db4 --dir cluster',
      'flotilla cert renew --dir cluster --days 365',
      'flotilla cert ls',
      'flotilla cert revoke cluster/n2/cert.pem',
      'flotilla cert forget n2 --dir cluster',
    ],
    role: [
      'flotilla role put shop --read shop/ --write shop/',
      'flotilla role get shop',
      'flotilla role ls',
      'flotilla role del shop',
    ],
    token: [
      'flotilla token create checkout --role shop --ttl 90d',
      'flotilla token get 5d41402abc4b2a76',
      'flotilla token ls',
      'flotilla token limit 5d41402abc4b2a76 --rate 20',
      'flotilla token rotate 5d41402abc4b2a76 --overlap 10m',
      'flotilla token revoke 5d41402abc4b2a76',
    ],
    auth: [
      'flotilla auth status',
      'flotilla auth enable --token-file admin.token',
      'flotilla auth whoami --token-file checkout.token',
    ],
  },
  'Recover a stopped node': {
    unquarantine: ['flotilla unquarantine --data data/n1 --dry-run'],
    recover: ['flotilla recover --data data/n1 --lost n2,n3'],
  },
  'Get help': {
    completion: [
      'eval "$(flotilla completion bash)"',
      'eval "$(flotilla completion zsh)"',
      'flotilla completion fish > ~/.config/fish/completions/flotilla.fish',
    ],
  },
};

/** Call it after all commands are added. A command that is missing above is listed last, without an example. */
export function addHelp(program: Command): void {
  const listed: Command[] = [];
  for (const [group, commands] of Object.entries(helpGroups)) {
    for (const [name, examples] of Object.entries(commands)) {
      const command = program.commands.find((one) => one.name() === name);
      if (command === undefined) continue;
      listed.push(command.helpGroup(`${group}:`));
      addExamples(command, examples);
      for (const subcommand of command.commands) {
        const words = `flotilla ${name} ${subcommand.name()} `;
        const own = examples.filter((example) => `${example} `.includes(words));
        addExamples(subcommand, own);
      }
    }
  }
  // Commander orders the groups, and the commands in each, by this list.
  (program.commands as Command[]).sort((one, other) => rank(listed, one) - rank(listed, other));
  program.commandsGroup('Get help:').helpCommand('help [command]', 'show the flags and examples of a command');
  // Nearly every command has options. Without the word, more descriptions fit on one line.
  const terms = program.createHelp();
  program.configureHelp({ subcommandTerm: (command) => terms.subcommandTerm(command).replace(' [options]', '') });
}

function rank(listed: readonly Command[], command: Command): number {
  return listed.includes(command) ? listed.indexOf(command) : listed.length;
}

function addExamples(command: Command, examples: readonly string[]): void {
  if (examples.length > 0) command.addHelpText('after', ['\nExamples:', ...examples].join('\n  '));
}
