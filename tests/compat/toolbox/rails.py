"""Rails' ActiveRecord: migrations up and down, records, and schemas that are dumped, loaded and dumped again."""

from bench import HERE, databases, heard, say, say_contents

with databases("legacy", "rails", "rails_loaded", "legacy_loaded"):
    for line in heard("ruby", "-W0", HERE / "rails.rb").splitlines():
        title, _, text = line.partition(" → ")
        say(title, text or "said")
    say_contents("migrated", "rails")
