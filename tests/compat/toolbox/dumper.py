"""mydumper and myloader: a database goes out by several connections that share a snapshot, and comes back."""

from pathlib import Path

from bench import HOST, PASSWORD, PORT, USER, databases, heard, say, say_contents

LOGIN = ("--host", HOST, "--port", PORT, "--user", USER, "--password", PASSWORD, "--threads", "2")
LOGGED = {r"\(\w+:\d+\)": "", r"\d\d:\d\d:\d\d\.\d+": ""}

with databases("shop", "loaded"):
    for locks in ("--trx-consistency-only", "--lock-all-tables", "--less-locking", "--use-savepoints"):
        options = ("--database", "shop", "--triggers", "--events", "--routines", "--complete-insert", locks)
        say(f"mydumper {locks}", heard("mydumper", *LOGIN, *options, "--outputdir", locks.strip("-")), LOGGED)
    for file in sorted(Path("lock-all-tables").glob("*.sql")):
        say(file.name, file.read_text(errors="backslashreplace"))
    source = ("--directory", "lock-all-tables", "--database", "loaded", "--overwrite-tables")
    say("myloader", heard("myloader", *LOGIN, *source), LOGGED)
    say_contents("loaded", "loaded")
