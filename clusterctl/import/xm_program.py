"""Runs a file of xm, which is a Python program, and prints its variables in xl's format.

    python3 -I -S -c THIS FILE_NAME [NAME=VALUE...] < FILE

Each variable is printed on the line where the file assigned its last value, so that later errors name that line. The
last two lines are the names that the program itself reads, which need not be keys, and "# end". An error is a single
line "# error LINE TEXT". clusterctl/import/xm_run.c starts this program, only for `clusterctl create --python`.
"""

import ast
import os
import resource
import sys
import types

NOBODY = 65534
SECONDS = 5
MEMORY_BYTES = 1 << 30
ESCAPES = str.maketrans({"\\": "\\\\", '"': '\\"', "\n": "\\n", "\t": "\\t", "\r": "\\r"})
ITERATORS = (list, tuple, range, map, filter, zip, types.GeneratorType, type({}.keys()), type({}.values()))
PARTS_OF_PROGRAM = (types.ModuleType, types.FunctionType, types.BuiltinFunctionType, type)


class Refused(Exception):
    """An error in the file: (line, text)."""


class CommandLine:
    """xm_vars, with which a file of xm declares its variables of the command line."""

    def __init__(self, names):
        self.names, self.wanted = names, []

    def var(self, name, use="", check=None):
        self.wanted.append((name, use, check))

    def check(self):
        for name, use, check in self.wanted:
            if name not in self.names:
                raise NameError(f"name '{name}' is not defined{': ' if use else ''}{use}", name=name)
            if check:
                self.names[name] = check(name, self.names[name])


def give_up_rights():
    """Drops root's rights: the file can compute and read public files. It cannot write files or run for ever."""
    resource.setrlimit(resource.RLIMIT_CPU, (SECONDS, SECONDS))
    resource.setrlimit(resource.RLIMIT_AS, (MEMORY_BYTES, MEMORY_BYTES))
    resource.setrlimit(resource.RLIMIT_FSIZE, (0, 0))
    if os.geteuid() == 0:
        os.setgroups([])
        os.setgid(NOBODY)
        os.setuid(NOBODY)


def as_text(value):
    """Returns a value in xl's format; [] for a type that no key can have."""
    if isinstance(value, float) and value.is_integer():
        value = int(value)
    if isinstance(value, bytes):
        value = value.decode("utf-8", "replace")
    if not isinstance(value, (str, int, float)):
        return "[]"
    return '"' + str(int(value) if isinstance(value, bool) else value).translate(ESCAPES) + '"'


def as_setting(value):
    if isinstance(value, ITERATORS):
        return "[" + ", ".join(map(as_text, value)) + "]"
    text = as_text(value)
    return "[[]]" if text == "[]" else text


def inspect_tree(tree):
    """Where each name gets its last value, and the names that the program reads."""
    places, read = {}, set()
    for node in ast.walk(tree):
        if isinstance(node, ast.Name) and isinstance(node.ctx, ast.Store):
            places[node.id] = max(places.get(node.id, 0), node.lineno)
        elif isinstance(node, ast.Name):
            read.add(node.id)
        elif isinstance(node, (ast.For, ast.comprehension)):
            read |= {target.id for target in ast.walk(node.target) if isinstance(target, ast.Name)}
    return places, read


def run(source, file_name, arguments):
    try:
        tree = ast.parse(source, file_name)
        code = compile(tree, file_name, "exec")
    except (SyntaxError, ValueError) as error:
        raise Refused(
            getattr(error, "lineno", 1), f"Python 3 does not read it: {getattr(error, 'msg', error)}"
        ) from None
    names = {"__name__": "__main__", "xm_file": file_name, "xm_help": 0, "os": os, "sys": sys}
    names["xm_vars"] = CommandLine(names)
    names.update(arguments)
    try:
        exec(code, names)
    except BaseException as error:
        trace, line = error.__traceback__, 1
        while trace:
            line = trace.tb_lineno if trace.tb_frame.f_code.co_filename == file_name else line
            trace = trace.tb_next
        hint = (
            f"; give it behind the file: {error.name}=1"
            if isinstance(error, NameError) and getattr(error, "name", None)
            else ""
        )
        raise Refused(line, f"{type(error).__name__}: {error}{hint}") from None
    return tree, names


def settings(tree, names, arguments):
    """The lines of the answer. What the file has not changed since the command line said it, the command line says."""
    places, read = inspect_tree(tree)
    lines = {}
    for name, value in names.items():
        if name.startswith(("_", "xm_")) or value is None or isinstance(value, PARTS_OF_PROGRAM):
            continue
        if name in arguments and name not in places:
            continue
        if name != name.lower() or not name.isascii():
            if name not in read:
                raise Refused(places.get(name, 1), f"'{name}': keys are written in lower case")
            continue
        lines.setdefault(places.get(name, 1), []).append(f"{name} = {as_setting(value)}")
    last = max(lines, default=0)
    yield from ("; ".join(lines.get(number, [])) for number in range(1, last + 1))
    yield "xm_read = [" + ", ".join(f'"{name}"' for name in sorted(read) if name.isascii()) + "]"
    yield "# end"


def main():
    file_name, arguments = sys.argv[1], {}
    for argument in sys.argv[2:]:
        name, _, value = argument.partition("=")
        arguments[name] = int(value) if value.isdecimal() and value.isascii() else value
    source = sys.stdin.buffer.read()
    reply = os.fdopen(os.dup(1), "wb")
    os.dup2(2, 1)  # what the program itself prints is for the user
    give_up_rights()
    try:
        tree, names = run(source, file_name, arguments)
        text = "\n".join(settings(tree, names, arguments))
    except Refused as refused:
        text = "# error {} {}".format(refused.args[0] or 1, " ".join(str(refused.args[1]).split()))
    reply.write(text.encode("utf-8", "surrogatepass") + b"\n")
    reply.close()


main()
