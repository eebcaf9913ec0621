/** Checks the OpenAPI document with an independent tool: Redocly's linter for OpenAPI 3.1. */
import { createConfig, lintFromString } from '@redocly/openapi-core';
import { describe, expect, it } from 'vitest';
import { openApiDocument } from '../../src/api/openapi/document.ts';

const { security, ...document } = openApiDocument();

async function complaintsOf(source: object): Promise<string[]> {
  // The linter does not see that nested fields distinguish the alternatives, nor that Ajv, which the discriminator
  // is meant for, accepts inline alternatives.
  const rules = { 'no-illogical-composition-keywords': 'off' } as const;
  const config = await createConfig({ extends: ['recommended-strict'], rules });
  const problems = await lintFromString({ source: JSON.stringify(source), absoluteRef: 'openapi.json', config });
  return problems.map(({ ruleId, message, location }) => `${ruleId}: ${message} ${location[0]?.pointer ?? ''}`);
}

describe('the document', () => {
  it('has no lint problems', async () => {
    expect(await complaintsOf({ ...document, security })).toEqual([]);
  });

  it('fails the lint when it contains a typo', async () => {
    const spoilt = structuredClone(document) as Record<string, Record<string, object>>;
    spoilt['paths'] = { ...spoilt['paths'], '/nowhere': { get: { responses: { 200: { descripton: 'x' } } } } };
    const complaints = await complaintsOf({ ...spoilt, security });
    expect(complaints.join('\n')).toContain('descripton');
  });
});
