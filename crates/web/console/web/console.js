// All pages share one document. The last part of its address names the module and the stylesheet of the page.
const page = location.pathname.split('/').pop() || 'live';
document.documentElement.dataset.page = page;
const style = Object.assign(document.createElement('link'), { rel: 'stylesheet', href: `${page}.css` });
style.onload = style.onerror = () => import(`./${page}.js`);
document.head.append(style);
