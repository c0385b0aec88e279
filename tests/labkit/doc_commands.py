"""Extracts the commands of a Markdown page, so that tests run what readers type.

A command is one of these:
- A line of an indented block. It may begin with a prompt (`hostA# `) and go on after a backslash. What follows two
  spaces is a remark.
- A code span that begins with `clusterctl ` or `tools/`.
- A code span in a table's column whose heading is a command that ends with `...`, which the span replaces.
"""

import re
from dataclasses import dataclass

from .layout import TREE


@dataclass(frozen=True)
class Command:
    section: str  # the heading above it
    text: str  # for a shell, on one line
    host: str | None = None  # of its prompt
    inline: bool = False  # from a code span

    def substitute(self, values):
        """Returns the text with a value for each placeholder that is not part of a longer name or number."""
        placeholders = "|".join(map(re.escape, sorted(values, key=len, reverse=True))) or "(?!)"
        return re.sub(rf"(?<!\w)(?:{placeholders})(?!\w)", lambda found: str(values[found[0]]), self.text)


def spans(text):
    return [" ".join(span.split()) for span in re.findall(r"`([^`]+)`", text)]


def commands_in_prose(text):
    return [span for span in spans(text) if span.startswith(("clusterctl ", "tools/"))]


def commands_in_table(text):
    headings, _, *rows = [line.strip("|").split("|") for line in text.splitlines()]
    for row in rows:
        for heading, cell in zip(headings, row, strict=True):
            prefix = re.search(r"`(.+)\.\.\.`", heading)
            yield from [prefix[1] + span for span in spans(cell)] if prefix else commands_in_prose(cell)


def parse(markdown):
    """Yields the commands in the order of the text. Fenced blocks are the contents of files."""
    section = ""
    markdown = re.sub(r"(?ms)^```.*?^```$", "", markdown)
    for paragraph in re.split(r"\n\n+", re.sub(r"(?m)^#+ .*", r"\g<0>\n", markdown).strip("\n")):
        if paragraph.startswith("#"):
            section = paragraph.lstrip("# ")
        elif paragraph.startswith("    "):
            for line in re.sub(r" *\\\n *", " ", paragraph).splitlines():
                host, text = re.match(r" *(?:(\w+)# )?(.*?)(?:  |$)", line).groups()
                yield Command(section, text, host)
        else:
            texts = commands_in_table(paragraph) if paragraph.startswith("|") else commands_in_prose(paragraph)
            yield from (Command(section, text, inline=True) for text in texts)


def extract(page, section=None):
    """Returns the commands of a page, such as "README.md", or those below one of its headings."""
    commands = [command for command in parse((TREE / page).read_text()) if section in (None, command.section)]
    assert commands, f"{page} has no commands" + (f" below '{section}'" if section else "")
    return commands
