#!/usr/bin/env python3
"""Builds the manual as a static site with search, in .cache/docs/site. Fails on a broken link or an unlisted page.

The pages stay plain Markdown for GitHub. This script copies them, in the repository's layout, and runs Zensical on the copy.
"""

import hashlib
import json
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile

HERE = pathlib.Path(__file__).resolve().parent
ROOT = HERE.parents[1]
WORK = ROOT / ".cache/docs"
INDEX = "docs/README.md"
MERMAID = "mermaid@13.0.0"  # draws the diagrams; the theme would otherwise load it from a CDN

LINK = re.compile(r"\[([^\]\n]+)\]\(([^)#:\s]+)\)")
HIDDEN_TEST = re.compile(r"^ *<!-- test\n.*?^ *-->$", re.MULTILINE | re.DOTALL)
TABLE_ROW = re.compile(r"^\|.*", re.MULTILINE)
CODE_SPAN = re.compile(r"`[^`]*`")


def fail(message, hint):
    sys.exit(f"docs: error: {message}\ndocs: hint: {hint}")


def install_tools():
    """Returns the directory with Zensical and Mermaid, which it fetches once for each set of versions."""
    requirements = HERE / "requirements.txt"
    versions = hashlib.sha256((requirements.read_text() + MERMAID + sys.version).encode()).hexdigest()
    home = ROOT / ".tools" / f"docs-{versions[:12]}"
    if home.exists():
        return home
    print("docs: fetching Zensical from PyPI, and Mermaid from npm", file=sys.stderr)
    home.parent.mkdir(exist_ok=True)
    with tempfile.TemporaryDirectory(dir=home.parent) as work:
        for command in (
            [sys.executable, "-m", "pip", "install", "--quiet", "--disable-pip-version-check", "--root-user-action=ignore",
             "--no-deps", "--no-compile", "--only-binary=:all:", "--target", "tools", "-r", requirements],
            [ROOT / "hack/node.sh", "npm", "pack", "--loglevel=error", MERMAID],
            ["tar", "-xzf", MERMAID.replace("@", "-") + ".tgz", "-C", "tools", "--strip-components=2", "package/dist/mermaid.min.js"],
        ):
            if subprocess.run(command, cwd=work, stdout=subprocess.DEVNULL, check=False).returncode != 0:
                fail("could not fetch the tools", "they need Python 3.15 or newer; check the network, and the settings of pip and npm")
        pathlib.Path(work, "tools").rename(home)
    return home


def resolve(page, link):
    return os.path.normpath(os.path.join(os.path.dirname(page), link))


def convert(page, files):
    """Returns a page's text for the site. A link to source code, which the site lacks, becomes its text."""
    def unlink_source(link):
        target = resolve(page, link[2])
        return link[1] if target not in files and (ROOT / target).exists() else link[0]

    def unescape_bars(row):  # GitHub requires the backslash in a table's code, and Python-Markdown would show it
        return CODE_SPAN.sub(lambda code: code[0].replace(r"\|", "|"), row[0])

    text = HIDDEN_TEST.sub("", (ROOT / page).read_text(encoding="utf-8"))
    text = TABLE_ROW.sub(unescape_bars, LINK.sub(unlink_source, text))
    if "```mermaid" in text:
        text += f'\n<script src="{os.path.relpath("mermaid.min.js", os.path.dirname(page) or ".")}"></script>\n'
    return text


def navigation(pages):
    """Returns one section for each second-level heading of the index, with the pages that are linked below it."""
    sections, listed = [{"Overview": "README.md"}], {"README.md", INDEX}
    for section in (ROOT / INDEX).read_text(encoding="utf-8").split("\n## ")[1:]:
        heading, _, items = section.partition("\n")
        links = {resolve(INDEX, link): title.replace("`", "") for title, link in LINK.findall(items)}
        sections.append({heading: [{title: page} for page, title in links.items() if page in pages]})
        listed.update(links)
    if missing := sorted(pages - listed):
        fail(f"the navigation lacks {', '.join(missing)}", f"link each page in {INDEX}")
    return sections + [{"All pages": INDEX}]


def main():
    patterns = ("*.md", "examples/README.md", "hack/*/README.md", "test/README.md", "test/bench/README.md", "docs/**/*")
    files = {str(path.relative_to(ROOT)) for pattern in patterns for path in ROOT.glob(pattern) if path.is_file()}
    pages = {name for name in files if name.endswith(".md")}
    config = (HERE / "mkdocs.yml").read_text() + f"nav: {json.dumps(navigation(pages))}\n"
    tools = install_tools()

    shutil.rmtree(WORK, ignore_errors=True)
    for name in files:
        copy = WORK / "source" / name
        copy.parent.mkdir(parents=True, exist_ok=True)
        copy.write_bytes(convert(name, files).encode() if name in pages else (ROOT / name).read_bytes())
    shutil.copy(tools / "mermaid.min.js", WORK / "source")
    shutil.copy(HERE / "site.css", WORK / "source")
    (WORK / "mkdocs.yml").write_text(config)

    zensical = [sys.executable, "-m", "zensical", "build", "--strict"]
    if subprocess.run(zensical, cwd=WORK, env={**os.environ, "PYTHONPATH": str(tools)}, check=False).returncode != 0:
        fail("Zensical rejected the manual", "correct the links above; their line numbers are those of .cache/docs/source")
    print(f"docs: built {len(pages)} pages; to read them, run: python3 -m http.server -b 127.0.0.1 -d .cache/docs/site")


if __name__ == "__main__":
    main()
