// CommonJS, because only `require` finds packages through NODE_PATH. They are in target/linters.
const js = require('@eslint/js');
const globals = require('globals');

module.exports = [
  js.configs.recommended,
  // Tests in Node.js send functions to the browser, so they use its names too.
  { languageOptions: { globals: globals.browser } },
  { ignores: ['crates/**'], languageOptions: { globals: globals.node } },
  { rules: { eqeqeq: ['error', 'smart'], 'no-var': 'error', 'prefer-const': 'error' } },
];
