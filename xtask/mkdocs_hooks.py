"""Lets MkDocs build the manual as it is written for the repository."""

import logging
import os
import re
from pathlib import Path

log = logging.getLogger("mkdocs.hooks")

UPWARD_LINK = re.compile(r"\[([^\[\]]+)\]\((\.\./[^)#]*)[^)]*\)")


def slugify(heading, separator):
    """Returns the anchor that GitHub gives a heading. MkDocs would merge repeated hyphens."""
    return re.sub(r"[^\w\- ]", "", heading.lower()).replace(" ", separator)


def on_config(config):
    config.mdx_configs.setdefault("toc", {})["slugify"] = slugify


def on_page_markdown(markdown, page, config, files):
    """Replaces each link to a file outside the manual with its path, since the site lacks it."""
    manual = Path(config.docs_dir)

    def replace(link):
        target = Path(os.path.normpath(Path(page.file.abs_src_path).parent / link[2]))
        if target.is_relative_to(manual):
            return link[0]
        if not target.exists():
            log.warning("%s links to %s, which does not exist", page.file.src_uri, link[2])
        text, path = link[1], os.path.relpath(target, manual.parent)
        return f"`{path}`" if path.endswith(text.strip("`/")) else f"{text} (`{path}`)"

    return UPWARD_LINK.sub(replace, markdown)
