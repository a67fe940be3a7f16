"""Adapts pages that are written for GitHub to MkDocs. Each warning fails a strict build."""

import json
import logging
import os
import posixpath
import re
from pathlib import Path

from markdown_it import MarkdownIt
from mkdocs.config.defaults import MkDocsConfig
from mkdocs.plugins import event_priority
from mkdocs.structure.files import File, Files
from mkdocs.structure.pages import Page

ROOT = Path(__file__).resolve().parents[2]
DOCS = ROOT / "docs"
# Pages that stay beside their code. The site shows them as if their folders were in docs/.
OUTSIDE_PAGES = {file for folder in ("deploy", "examples", "examples/*") for file in ROOT.glob(f"{folder}/README*.md")}
OUTSIDE_PAGES.update(ROOT.glob("CHANGELOG*.md"))
# The front page starts with the repository's README, up to this heading.
INTRODUCTION_END = {"README.md": "\n## The demo\n", "README.ko.md": "\n## 데모\n"}
GITHUB = MarkdownIt("commonmark").enable("table")
# Marks a finished link. MkDocs leaves a link with a scheme alone.
RESOLVED = "resolved:"
LANGUAGE_LINK = re.compile(r" ?\(\[(한국어|English)\]\([^)]+\)\)$", re.MULTILINE)
LINK = re.compile(r"\[([^\[\]]*)\]\(([^):\s]+)\)")
# The weight of a page or folder in the search. A guide has 1.
SEARCH_BOOST = {"kafka-tools": 0.5, "reference": 0.2, "CHANGELOG": 0.05, "decisions": 0.01}

log = logging.getLogger("mkdocs.hooks")


def slugify(heading: str, separator: str = "-") -> str:
    """Returns GitHub's anchor for a heading."""
    return re.sub(r"[^\w\- ]", "", heading.strip().lower()).replace(" ", separator)


def list_anchors(markdown: str) -> list[str]:
    return [slugify(heading) for heading in re.findall(r"^#+ (.*)", markdown, re.MULTILINE)]


def has_target(file: Path, anchor: str) -> bool:
    if not anchor:
        return file.exists()
    return file.is_file() and anchor in list_anchors(file.read_text())


def find_source(page: Page) -> Path:
    path = Path(page.file.src_uri)
    return ROOT / path if ROOT / path in OUTSIDE_PAGES else DOCS / path


def read_introduction(name: str) -> str:
    """Returns the part of a README that the front page shows, and nothing for another file."""
    if name not in INTRODUCTION_END:
        return ""
    readme = (ROOT / name).read_text()
    return readme[: readme.index(INTRODUCTION_END[name])]


def read_source(page: Page) -> str:
    text = find_source(page).read_text()
    if introduction := read_introduction(page.file.src_uri):
        introduction = LINK.sub(r"[\1](../\2)", introduction).replace('src="docs/', 'src="')
        return introduction + text[text.index("\n## ") :]
    return text


def rewrite_link(link: re.Match[str], page: Page) -> str:
    """Resolves a link to the repository or to the other language. MkDocs resolves and checks the rest."""
    text, address = link.groups()
    path, mark, anchor = address.partition("#")
    if not path:
        return link[0]
    target = (find_source(page).parent / path).resolve()
    if target / "README.md" in OUTSIDE_PAGES:
        target /= "README.md"
    is_on_front_page = target.parent == ROOT and anchor in list_anchors(read_introduction(target.name))
    in_docs = DOCS / target.relative_to(ROOT) if target in OUTSIDE_PAGES or is_on_front_page else target
    is_korean_site = page.url.startswith("ko/")
    is_korean_target = target.name.endswith(".ko.md")
    # A Korean page lacks the English anchors, so such a link must change the language.
    needs_english = bool(anchor) and target.with_suffix(".ko.md").exists()
    if not in_docs.is_relative_to(DOCS) or target.is_dir():
        files = os.environ.get("REPOSITORY_FILES")
        url = f"{files}/{os.path.relpath(target, ROOT)}" if files else None
    elif needs_english if is_korean_site else is_korean_target:
        name = re.sub(r"(README)?(\.ko)?\.md$", "", in_docs.relative_to(DOCS).as_posix())
        url = RESOLVED + posixpath.relpath(f"/ko/{name}" if is_korean_target else f"/{name}", f"/{page.url}") + "/"
    else:
        return f"[{text}]({os.path.relpath(in_docs, (DOCS / page.file.src_uri).parent)}{mark}{anchor})"
    if not has_target(target, anchor):
        log.warning("%s: the link %s has no target", page.file.src_uri, address)
    return f"[{text}]({url}{mark}{anchor})" if url else text


def rewrite_image(tag: re.Match[str]) -> str:
    """Turns <img> into Markdown, in which MkDocs checks the file and finds its translation."""
    attributes = dict(re.findall(r'(\w+)="([^"]*)"', tag[0]))
    width = f"{{ width={attributes['width']} }}" if "width" in attributes else ""
    return f"![{attributes.get('alt', '')}]({attributes['src']}){width}"


def on_config(config: MkDocsConfig) -> None:
    config.mdx_configs["toc"]["slugify"] = slugify
    index = (DOCS / "decisions/README.md").read_text()
    (decisions,) = config.nav[-1].values()
    decisions[1:] = sorted({f"decisions/{name}" for name in re.findall(r"\((\d{4}-[\w-]+\.md)\)", index)})


def on_files(files: Files, config: MkDocsConfig) -> None:
    for file in sorted(OUTSIDE_PAGES):
        # The i18n plugin pairs only files in docs/.
        files.append(File(str(file.relative_to(ROOT)), config.docs_dir, config.site_dir, config.use_directory_urls))


def on_page_read_source(page: Page, **_: object) -> str:
    return read_source(page)


def on_page_markdown(markdown: str, page: Page, **_: object) -> str:
    page.meta["search"] = {"boost": SEARCH_BOOST.get(re.split(r"[/.]", page.file.src_uri)[0], 1)}
    # The header has the language switch.
    lines = LANGUAGE_LINK.sub("", markdown).split("\n")
    blocks = [(token.type, range(*token.map)) for token in GITHUB.parse("\n".join(lines)) if token.map]
    code = {number for kind, numbers in blocks if kind == "fence" for number in numbers}
    for kind, numbers in blocks:
        # Python-Markdown needs four spaces for each level of a list. GitHub takes the width of the marker.
        if kind == "list_item_open":
            marker = lines[numbers[0]].split()[0]
            for number in numbers[1:]:
                lines[number] = " " * (3 - len(marker)) + lines[number]
    for number in set(range(len(lines))) - code:
        line = LINK.sub(lambda link: rewrite_link(link, page), lines[number])
        lines[number] = re.sub(r"<img [^>]+>", rewrite_image, line)
    # It also needs an empty line before an item that follows a paragraph.
    for kind, numbers in blocks:
        if kind == "list_item_open":
            lines[numbers[0]] = "\n" + lines[numbers[0]]
    return "\n".join(lines)


def list_blocks(html: str) -> list[str]:
    return re.findall(r"<(/?(?:h\d|ul|ol|li|pre|table|tr|img))\b", html)


def on_page_content(html: str, page: Page, **_: object) -> str:
    if list_blocks(html) != list_blocks(GITHUB.render(read_source(page))):
        log.warning("%s: a list, table or code block differs from GitHub. Add empty lines around it", page.file.src_uri)
    # GitHub also unescapes a pipe in the code of a table cell.
    html = re.sub(r"<td\b.*?</td>", lambda cell: cell[0].replace("\\|", "|"), html)
    return html.replace(f'href="{RESOLVED}', 'href="')


def on_post_page(html: str, page: Page, **_: object) -> str:
    if page.url.startswith("ko/"):
        # The theme loads the search index from this folder.
        html = re.sub(r'("base": "[./]+)"', r'\1/ko/"', html)
    html = re.sub(r"javascripts/workers/search\.(\w+)\.min\.js", r"search-worker.js?\1", html)
    # The theme takes each of these links for the root of a site, and misdirects clicks. The sitemap has them too.
    return re.sub(r'<link rel="alternate"[^>]*>', "", html)


# Runs after the i18n plugin has joined the search indexes.
@event_priority(-200)
def on_post_build(config: MkDocsConfig) -> None:
    """Gives each language its own search index, so that results stay in the reader's language."""
    index = json.loads(Path(config.site_dir, "search/search_index.json").read_text())
    for folder, is_korean in (("search", False), ("ko/search", True)):
        entries = [
            {**entry, "location": entry["location"].removeprefix("ko/")}
            for entry in index["docs"]
            if entry["location"].startswith("ko/") == is_korean
        ]
        file = Path(config.site_dir, folder, "search_index.json")
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(json.dumps({**index, "docs": entries}, ensure_ascii=False))
