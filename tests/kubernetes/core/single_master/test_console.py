import os
import shutil

from fixtures.commands import run
from fixtures.kubernetes.console import assert_console_works, open_console
from fixtures.paths import ROOT
from fixtures.tools import require


def test_api_shows_the_cluster_and_breaks_it(shop):
    assert_console_works(shop)


def test_page_shows_the_cluster_breaks_it_and_gives_a_lesson(shop):
    require("npm", os.environ.get("CHROMIUM", "/usr/bin/chromium"))
    tests = ROOT / "node/control/console/tests"
    run("npm", "install", "--silent", "--no-audit", "--no-fund", "--prefix", tests)
    with open_console(shop) as console:
        run("node", tests / "kubernetes.mjs", console.address_with_key, shutil.which("kubectl-aurora"))
