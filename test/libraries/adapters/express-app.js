/**
 * An application process for `express.long.test.ts`. Its argument lists the nodes, and it sends its port to the parent.
 */
import express from 'express';
import { rateLimit } from 'express-rate-limit';
import session from 'express-session';
import { connect } from 'flotilla';
import { FlotillaRateLimitStore } from 'flotilla/express-rate-limit';
import { FlotillaSessionStore } from 'flotilla/express-session';

const store = connect(process.argv[2], { timeoutMs: 30_000 });
const app = express();

const limiter = rateLimit({ store: new FlotillaRateLimitStore(store), windowMs: 3_600_000, limit: 40 });
app.get('/limited', limiter, (request, response) => response.json(request.rateLimit.used));

app.use(session({ store: new FlotillaSessionStore(store), secret: 'test', resave: false, saveUninitialized: false }));
app.get('/visit', (request, response) => response.json((request.session.visits = (request.session.visits ?? 0) + 1)));
app.get('/peek', (request, response) => response.json(request.session.visits ?? 0));
app.get('/logout', (request, response, next) =>
  request.session.destroy((error) => (error ? next(error) : response.json('out'))),
);

let release;
/** Saves and sends the headers, then changes the session after `/release`. */
app.get('/slow', (request, response, next) => {
  request.session.visits ??= 1;
  release = () => {
    request.session.visits += 100;
    response.end('"done"');
  };
  if (request.query.save === undefined) response.flushHeaders();
  else request.session.save((error) => (error ? next(error) : response.flushHeaders()));
});
app.get('/release', (_request, response) => {
  release();
  response.json('released');
});

const server = app.listen(0, '127.0.0.1', () => process.send(server.address().port));
process.on('disconnect', () => process.exit());
