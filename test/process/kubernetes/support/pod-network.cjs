/**
 * Preloaded in place of a network namespace and the cluster's DNS. A pod's `localhost` and wildcard address become its
 * own loopback address, and no name outside TEST_HOSTS and TEST_SERVICES resolves.
 */
const dns = process.getBuiltinModule('node:dns');
const { readFileSync } = process.getBuiltinModule('node:fs');
const { isIP, Server } = process.getBuiltinModule('node:net');

const { TEST_POD_IP: own = '127.0.0.1', TEST_HOSTS: hostsFile, TEST_SERVICES: servicesFile } = process.env;
const notFound = (host) => Object.assign(new Error(`getaddrinfo ENOTFOUND ${host}`), { code: 'ENOTFOUND' });

dns.lookup = (host, options, callback = options) => {
  const hosts = { localhost: own, ...(hostsFile && JSON.parse(readFileSync(hostsFile, 'utf8'))) };
  const address = isIP(host) === 0 ? hosts[host] : host;
  setImmediate(() => {
    if (address === undefined) callback(notFound(host));
    else if (options.all) callback(null, [{ address, family: 4 }]);
    else callback(null, address, 4);
  });
};

// The preStop hook only asks whether a Service exists, so any address will do.
dns.promises.lookup = (host) => {
  const exists = servicesFile !== undefined && JSON.parse(readFileSync(servicesFile, 'utf8')).includes(host);
  return exists ? Promise.resolve({ address: own, family: 4 }) : Promise.reject(notFound(host));
};

Server.prototype.listen = new Proxy(Reflect.get(Server.prototype, 'listen'), {
  apply: (listen, server, [options, ...rest]) =>
    listen.call(server, options?.host === '0.0.0.0' ? { ...options, host: own } : options, ...rest),
});
