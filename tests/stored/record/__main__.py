"""Record the data directories and the public names of a release in tests/stored."""

import argparse
import sys

from ...support.releases import STORED
from .release import CannotRecord, record

if __name__ == "__main__":
    parser = argparse.ArgumentParser("python -m tests.stored.record", description=__doc__)
    parser.add_argument("tag", help="the tag or the commit of the release")
    try:
        version = record(parser.parse_args().tag, STORED)
    except CannotRecord as error:
        sys.exit(f"Nothing was recorded: {error}")
    print(f"Recorded {version}. Commit the changes in tests/stored.")
