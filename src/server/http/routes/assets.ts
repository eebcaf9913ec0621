/** The scripts and style sheets of the web pages. */
import { sendAsset } from '../assets.ts';
import { reading, type Route } from './route.ts';

export const assetsRoute: Route = {
  path: '/assets/',
  access: 'public',
  operation: 'page',
  methods: reading,
  isStatic: true,
  serve: (_context, exchange, name) => sendAsset(exchange, name),
};
