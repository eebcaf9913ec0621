/** The OpenAPI document. It is half a megabyte, and a twenty-fifth of that compressed. */
import { openApiDocument } from '../../../api/openapi/document.ts';
import { jsonAsset } from '../assets.ts';
import { maybeRefuseQuery } from './no-query.ts';
import { reading, type Route } from './route.ts';

const sendDocument = jsonAsset(openApiDocument);

export const openApiRoute: Route = {
  path: '/openapi.json',
  access: 'public',
  operation: 'page',
  methods: reading,
  serve: (_context, exchange) => {
    if (!maybeRefuseQuery(exchange)) sendDocument(exchange);
  },
};
