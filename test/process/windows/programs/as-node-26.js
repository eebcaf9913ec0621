/** Wine 8 cannot run Node.js 26, and the launcher refuses the version that it can run. */
Object.defineProperty(process.versions, 'node', { value: '26.0.0' });
