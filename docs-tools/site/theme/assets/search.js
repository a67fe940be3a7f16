// A leading hyphen excludes a word from the search, so a flag such as --issue-rate would find nothing.
const input = document.querySelector('.md-search__input');
input.addEventListener('input', () => {
  const query = input.value.replace(/(^|\s)--(?=\w)/g, '$1');
  // An assignment would interrupt the composition of a Korean syllable.
  if (query !== input.value) input.value = query;
});
