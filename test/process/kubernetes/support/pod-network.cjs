/**
 * Preloaded in place of a network namespace and the cluster's DNS. A pod's `localhost` and wildcard address become its
 * own loopback address, and no name outside TEST_HOSTS resolves.
 */
const dns = process.getBuiltinModule('node:dns');
const { readFileSync } = process.getBuiltinModule('node:fs');
const { isIP, Server } = process.getBuiltinModule('node:net');

const { TEST_POD_IP: own = '127.0.0.1', TEST_HOSTS: hostsFile } = process.env;

dns.lookup = (host, options, callback = options) => {
  const hosts = { localhost: own, ...(hostsFile && JSON.parse(readFileSync(hostsFile, 'utf8'))) };
  const address = isIP(host) === 0 ? hosts[host] : host;
  setImmediate(() => {
    if (address === undefined)
      callback(Object.assign(new Error(`getaddrinfo ENOTFOUND ${host}`), { code: 'ENOTFOUND' }));
    else if (options.all) callback(null, [{ address, family: 4 }]);
    else callback(null, address, 4);
  });
};

Server.prototype.listen = new Proxy(Reflect.get(Server.prototype, 'listen'), {
  apply: (listen, server, [options, ...rest]) =>
    listen.call(server, options?.host === '0.0.0.0' ? { ...options, host: own } : options, ...rest),
});
