/** The scripts and style sheets of the web pages. */
import { answerAsset } from '../assets.ts';
import { reading, type Route } from './route.ts';

export const assetsRoute: Route = {
  path: '/assets/',
  access: 'public',
  operation: 'page',
  methods: reading,
  isStatic: true,
  answer: (_context, exchange, name) => answerAsset(exchange, name),
};
