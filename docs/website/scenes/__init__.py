"""The scenes of the documentation site: real nodes and clients, in the visitor's browser.

    page                                  web worker, with Pyodide
    the views of ui/static ──messages──>  server ──> ui/reading, ui/live, ... ──> nodes
                                          all in the simulator of tests/sim

build       writes the files of the scenes, and puts them into the pages of the site
pack        compiles the Python files for Pyodide, during the build
stand_ins   what Pyodide lacks
server      answers the requests of the page, as the server of the web UI does
simulation  three nodes whose time passes in slices, and the faults that the visitor causes
exercise    the checker of chapters 9 and 10, for the editor in static/exercise
static/     the page, the web worker, and the views that the web UI does not have

This folder is not installed, because it needs the simulator.
"""
