/** `node set-etcd.js KEY URL` connects, stores the key as its own value, and closes. */
import { Etcd3 } from 'etcd3';

const [key, url] = process.argv.slice(2);
const client = new Etcd3({ hosts: url });
await client.put(key).value(key).exec();
client.close();
