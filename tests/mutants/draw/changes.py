"""The small changes that the functions of a module allow.

    a call, `raise`, `break`, `continue`, or an assignment to existing state    is left out
    one target of `a.x, a.y = ...`   keeps its value
    `+=`, `|=` and the like          become `=`
    `min(a, b)`, `max(a, b)`         become `a`, or `b`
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
STATE = ast.Attribute | ast.Subscript


class Change(NamedTuple):
    """One mistake; `function` of `switch` makes it, with the source text `arguments`.

    With `is_on`, the source text `replacement` runs instead of the node.
    """

    node: ast.expr | ast.stmt
    effect: str
    function: str = "is_on"
    arguments: str = ""
    replacement: str = "pass"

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
        yield from _of_variables(node)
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
        return ast.If(call, ast.parse(change.replacement).body, [node])
    if change.function == "is_on":
        return ast.IfExp(call, ast.parse(change.replacement, mode="eval").body, node)
    if change.function == "operation":
        call.args += [each for each in ast.iter_child_nodes(node) if isinstance(each, ast.expr)]
    else:
        call.args.insert(1, node)
    return call


def _replaced(node: ast.expr | ast.stmt, wrong: ast.AST) -> Change:
    text = ast.unparse(ast.fix_missing_locations(wrong))
    return Change(node, f"becomes `{text:.100}`", replacement=text)


def _of_variables(function: ast.AST) -> Iterator[Change]:
    """Leave out each assignment to a local variable that an earlier line mentions."""
    nodes = list(ast.walk(function))
    mentions = [(each.id, each.lineno) for each in nodes if isinstance(each, ast.Name)]
    mentions += [(each.arg, each.lineno) for each in nodes if isinstance(each, ast.arg)]
    first_lines = dict(sorted(mentions, reverse=True))
    for node in nodes:
        match node:
            case ast.Assign([ast.Name(name)]) if first_lines[name] < node.lineno:
                yield Change(node, LEFT_OUT)


def _of_statement(node: ast.AST) -> Iterator[Change]:
    match node:
        case ast.AugAssign(target, value=value):
            yield Change(node, LEFT_OUT)
            yield _replaced(node, ast.Assign([target], value))
        case ast.Assign([ast.Tuple(targets)], value):
            for kept in (each for each in targets if isinstance(each, STATE)):
                others = [ast.Name("_") if each is kept else each for each in targets]
                yield _replaced(node, ast.Assign([ast.Tuple(others)], value))
        case ast.Assign([_, _, *_] as targets, value):
            for kept in (each for each in targets if isinstance(each, STATE)):
                yield _replaced(node, ast.Assign([e for e in targets if e is not kept], value))
        case (
            ast.Expr(ast.Call() | ast.Await() | ast.Yield() | ast.YieldFrom())
            | ast.Assign([ast.Attribute() | ast.Subscript()])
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
        case ast.While(test):
            yield Change(test, "is always False", "truth", "False")
        case (
            ast.If(test)
            | ast.IfExp(test)
            | ast.comprehension(ifs=[test])
            | ast.match_case(guard=ast.expr() as test)
            | ast.Assign(value=ast.Compare() | ast.UnaryOp(ast.Not()) as test)
            | ast.Return(ast.Compare() | ast.UnaryOp(ast.Not()) as test)
        ):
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
        case ast.Compare(low, [first, second], [middle, high]):
            yield _replaced(node, ast.Compare(low, [first], [middle]))
            yield _replaced(node, ast.Compare(middle, [second], [high]))
            for operators in [_neighbour(first), second], [first, _neighbour(second)]:
                if operators != node.ops:
                    yield _replaced(node, ast.Compare(low, operators, [middle, high]))
        case ast.Call(ast.Name("min" | "max"), [_, _] as both):
            yield from (_replaced(node, e) for e in both if not isinstance(e, ast.Starred))
        case ast.Name(name, ast.Load()) if name in OPPOSITES:
            yield Change(node, f"becomes {OPPOSITES[name]}", "value", OPPOSITES[name])
        case ast.Constant(int(number)):
            wrong = not number if isinstance(number, bool) else number + 1
            yield Change(node, f"becomes {wrong}", "value", str(wrong))


def _neighbour(operator: ast.cmpop) -> ast.cmpop:
    return {ast.Lt: ast.LtE(), ast.LtE: ast.Lt()}.get(type(operator), operator)
