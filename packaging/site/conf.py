"""Sphinx settings for the manual. scripts/build-site.sh runs the build."""

import re
from pathlib import Path

from sphinx.application import Sphinx
from sphinx.search.en import SearchEnglish

project = "Baton"
root_doc = "docs/README"
include_patterns = ["*.md", "docs/**.md"]
extensions = ["myst_parser"]
myst_heading_anchors = 4
smartquotes = False
highlight_language = "none"

html_title = "Baton manual"
html_theme = "furo"
html_show_copyright = False
html_copy_source = False
html_use_index = False
html_static_path = ["tables.css"]
html_css_files = ["tables.css"]
html_search_scorer = str(Path(__file__).with_name("search.js"))


class ManualSearch(SearchEnglish):
    """Also indexes numbers and Chinese text. search.js splits the queries."""

    def split(self, text: str) -> list[str]:
        # Chinese has no spaces between words, so each pair of adjacent characters is a term.
        pairs = re.findall(r"(?=([\u4e00-\u9fff]{2}))", text)
        return re.findall(r"\w+", text, re.ASCII) + pairs

    def word_filter(self, word: str) -> bool:
        return word not in self.stopwords


def setup(app: Sphinx) -> None:
    app.add_search_language(ManualSearch)
