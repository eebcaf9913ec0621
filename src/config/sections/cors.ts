import { section, setting, type Format } from '../declaration.ts';

/** `origins.ts` checks the items, and converts them to the form that browsers send. */
const origins: Format = {
  reads: 'list',
  rangeText: 'origins',
  expected: 'a list of origins, like ["https://app.example.com"]',
  check: { type: 'array', items: { type: 'string' } },
};

export const cors = section('Requests from web pages. See [Browsers](../guides/other-languages.md#browsers).', {
  origins: setting<readonly string[]>(origins, {
    default: [],
    public: true,
    description:
      'Origins whose [web pages](../guides/other-languages.md#browsers) may read, write and watch keys, and use ' +
      'leases and locks. They cannot administer the cluster.',
  }),
});
