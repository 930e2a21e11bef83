"""mycli: its own commands, and the names that it completes."""

from bench import HOST, INSTALLED, PASSWORD, PORT, USER, databases, heard, say

COMMANDS = r"""\dt
\dt+ book
SELECT * FROM book
SELECT * FROM bestseller\G
CALL raise_prices(10, @changed, @highest); SELECT @changed, @highest
SHOW INDEX FROM author
SELECT nothing FROM book"""
COMPLETIONS = f"""
from mycli.packages.execution.sql_execute import SQLExecute
import inspect
given = dict(database="shop", user="{USER}", password="{PASSWORD}", host="{HOST}", port={PORT})
needed = [name for name, one in inspect.signature(SQLExecute).parameters.items() if one.default is one.empty]
server = SQLExecute(**dict.fromkeys(needed) | given)
for kind in "tables table_columns indexed_columns enum_values foreign_keys functions procedures".split():
    for name in sorted(getattr(server, kind)()):
        print(kind, name)
"""

with databases("shop"):
    login = ("-h", HOST, "-P", PORT, "-u", USER, "-D", "shop")
    for command in COMMANDS.splitlines():
        say(command, heard(INSTALLED / "python/bin/mycli", *login, "--execute", command), {"^Ignoring STDIN.*": ""})
    say("completes", heard(INSTALLED / "python/bin/python", "-", given=COMPLETIONS))
