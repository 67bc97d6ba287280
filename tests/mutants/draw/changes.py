"""The small changes that the functions of a module allow.

    a call, `raise`, `break`, `continue`, or an assignment to existing state    is left out
    a condition                      is always true, or always false
    an operand of `and` or `or`      is ignored
    an operator, `min`, `any`        becomes its neighbour: `<` and `<=`, `+` and `-`, `max`, `all`
    an integer, True or False        is one more, or the opposite
    a result                         is None

Log lines, the texts of errors, signatures and the constants of a module stay as they are.
"""

import ast
import re
from collections.abc import Iterator, Mapping
from typing import NamedTuple

OPERATORS = {
    ast.Lt: ("<", "<="),
    ast.LtE: ("<=", "<"),
    ast.Gt: (">", ">="),
    ast.GtE: (">=", ">"),
    ast.Eq: ("==", "!="),
    ast.NotEq: ("!=", "=="),
    ast.Add: ("+", "-"),
    ast.Sub: ("-", "+"),
    ast.Mult: ("*", "//"),
    ast.Div: ("/", "*"),
    ast.FloorDiv: ("//", "*"),
}
OPPOSITES = {"min": "max", "max": "min", "any": "all", "all": "any"}
LOG_LINE = re.compile(r"\w*log\w*\.(debug|info|warning|error|exception|log)\(")
LEFT_OUT = "is left out"


class Change(NamedTuple):
    """One mistake; `function` of `switch` makes it, with the source text `arguments`."""

    node: ast.expr | ast.stmt
    effect: str
    function: str = "is_on"
    arguments: str = ""

    def __str__(self) -> str:
        return f"{self.node.lineno}: `{ast.unparse(self.node):.100}` {self.effect}"


def changes_in(node: ast.AST, is_in_function: bool = False) -> Iterator[Change]:
    """Yield all changes of a syntax tree, always in the same order."""
    if isinstance(node, ast.Expr) and LOG_LINE.match(ast.unparse(node)):
        return
    if is_in_function:
        yield from _of_statement(node)
        yield from _of_conditions(node)
        yield from _of_expression(node)
    if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef):
        for statement in node.body:
            yield from changes_in(statement, True)
    elif not isinstance(node, ast.Raise | ast.Assert | ast.JoinedStr | ast.pattern):
        for child in ast.iter_child_nodes(node):
            yield from changes_in(child, is_in_function)


def with_switches(module: ast.Module, changes: Mapping[int, Change]) -> str:
    """Return the source of a module with these changes, by their numbers. Modifies `module`."""

    class Switches(ast.NodeTransformer):
        def visit(self, node: ast.AST) -> ast.AST:
            own = [(number, each) for number, each in changes.items() if each.node is node]
            node = self.generic_visit(node)
            # An operation takes its node apart, so it comes before the changes that wrap it.
            for number, change in sorted(own, key=lambda pair: pair[1].function != "operation"):
                node = _switched(node, number, change)
            return node

    body = Switches().visit(module).body
    head = [e for e in body[:2] if isinstance(e, ast.Expr) or "__future__" in ast.unparse(e)]
    body.insert(len(head), ast.parse("import minikafka._switch as _switch").body[0])
    return ast.unparse(module)


def _switched(node: ast.AST, number: int, change: Change) -> ast.AST:
    call = ast.parse(f"_switch.{change.function}({number}, {change.arguments})", mode="eval").body
    if isinstance(node, ast.stmt):
        return ast.If(ast.UnaryOp(ast.Not(), call), [node], [])
    if change.function == "operation":
        call.args += [each for each in ast.iter_child_nodes(node) if isinstance(each, ast.expr)]
    else:
        call.args.insert(1, node)
    return call


def _of_statement(node: ast.AST) -> Iterator[Change]:
    match node:
        case (
            ast.Expr(ast.Call() | ast.Await())
            | ast.Assign([ast.Attribute() | ast.Subscript()])
            | ast.AugAssign()
            | ast.Delete()
            | ast.Raise()
            | ast.Break()
            | ast.Continue()
        ):
            yield Change(node, LEFT_OUT)
        case ast.Return(result) if result and not isinstance(result, ast.Constant):
            yield Change(result, "becomes None", "value", "None")


def _of_conditions(node: ast.AST) -> Iterator[Change]:
    match node:
        case ast.If(test) | ast.IfExp(test) | ast.comprehension(ifs=[test]):
            for wrong in "True", "False":
                yield Change(test, f"is always {wrong}", "truth", wrong)
        case ast.BoolOp(operator, operands):
            for each in operands:
                yield Change(each, "is ignored", "truth", str(isinstance(operator, ast.And)))


def _of_expression(node: ast.AST) -> Iterator[Change]:
    match node:
        case ast.BinOp(op=operator) | ast.Compare(ops=[operator]) if type(operator) in OPERATORS:
            right, wrong = OPERATORS[type(operator)]
            both = f"lambda a, b: a {right} b, lambda a, b: a {wrong} b"
            yield Change(node, f"has {wrong} for {right}", "operation", both)
        case ast.Name(name, ast.Load()) if name in OPPOSITES:
            yield Change(node, f"becomes {OPPOSITES[name]}", "value", OPPOSITES[name])
        case ast.Constant(int(number)):
            wrong = not number if isinstance(number, bool) else number + 1
            yield Change(node, f"becomes {wrong}", "value", str(wrong))
