/** Preloaded in the preStop hook. Its request for `/readyz` gets the body in TEST_READYZ, or fails if that is null. */
const { EventEmitter } = process.getBuiltinModule('node:events');
const https = process.getBuiltinModule('node:https');
const { Readable } = process.getBuiltinModule('node:stream');

const body = process.env.TEST_READYZ;

https.get = () => {
  const request = new EventEmitter();
  setImmediate(() => {
    if (body === 'null') request.emit('error', new Error('connect ECONNREFUSED'));
    else request.emit('response', Readable.from([body]));
  });
  return request;
};
