"""The documentation site, which `make docs` builds from docs/ and tutorials/.

build       puts the pages together, and runs the site generator
languages   marks the Korean pages, links each page to the other language, and splits the search
notebooks   turns a notebook into a page
sources     turns each source file that a page links to into a page
scenes/     the clusters that run in the visitor's browser
mkdocs.yml  the theme, and the order of the pages
site.css    what the site adds to the styles of the theme
site.js     keeps the section when the reader switches the language

This folder is not installed.
"""
