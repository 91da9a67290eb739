"""Lets MkDocs build the manual as it is written for the repository."""

import logging
import os
import re
from pathlib import Path

from mkdocs.config.defaults import MkDocsConfig
from mkdocs.structure.files import Files
from mkdocs.structure.pages import Page

log = logging.getLogger("mkdocs.hooks")

UPWARD_LINK = re.compile(r"\[([^\[\]]+)\]\((\.\./[^)#]*)[^)]*\)")


def slugify(heading: str, separator: str) -> str:
    """Returns the anchor that GitHub gives a heading. MkDocs would merge repeated hyphens."""
    return re.sub(r"[^\w\- ]", "", heading.lower()).replace(" ", separator)


def on_config(config: MkDocsConfig) -> None:
    config.mdx_configs.setdefault("toc", {})["slugify"] = slugify
    # MkDocs 1.4, as in Debian 12, would refuse these settings in mkdocs.yml.
    if "validation" in config:
        config["validation"]["nav"]["omitted_files"] = logging.WARNING
        for check in ("absolute_links", "unrecognized_links", "anchors"):
            config["validation"]["links"][check] = logging.WARNING


def on_page_markdown(markdown: str, page: Page, config: MkDocsConfig, files: Files) -> str:
    """Replaces each link to a file outside the manual with its path, since the site lacks it."""
    manual = Path(config.docs_dir)

    def replace(link: re.Match[str]) -> str:
        target = Path(os.path.normpath((manual / page.file.src_uri).parent / link[2]))
        if target.is_relative_to(manual):
            return link[0]
        if not target.exists():
            log.warning("%s links to %s, which does not exist", page.file.src_uri, link[2])
        text, path = link[1], os.path.relpath(target, manual.parent)
        return f"`{path}`" if path.endswith(text.strip("`/")) else f"{text} (`{path}`)"

    return UPWARD_LINK.sub(replace, markdown)
