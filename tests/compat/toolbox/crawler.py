"""SchemaCrawler: all that Connector/J's DatabaseMetaData and its own questions find out about a schema."""

from bench import HOST, INSTALLED, PASSWORD, PORT, USER, databases, heard, say

JAVA = ("java", "-XX:TieredStopAtLevel=1", "-cp", f"{INSTALLED}/lib/*", "schemacrawler.Main")
LOGIN = ("--server=mysql", f"--host={HOST}", f"--port={PORT}", f"--user={USER}", f"--password={PASSWORD}")

with databases("shop"):
    options = ("--database=shop", "--schemas=shop", "--routines=.*", "--info-level=maximum", "--no-info")
    text = heard(*JAVA, *LOGIN, *options, "--command=details")
    for part in text.split("\n\n\n"):
        say(part.split()[0] if part.split() else "", part)
