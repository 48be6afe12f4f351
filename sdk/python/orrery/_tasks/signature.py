"""Finds the parameters that the caller of a decorated function passes.

functools.wraps makes a wrapper report the wrapped function's signature, even if the wrapper supplies
or consumes arguments. Payloads are keyed by parameter name, so this module reads the wrapper's call
to find the right names. If it does not recognize the call, it requires no arguments, and
may_shift_arguments returns True. The names never affect what a wrapper receives.
"""

from __future__ import annotations

import ast
import contextlib
import inspect
from annotationlib import Format
from dataclasses import dataclass
from inspect import Parameter, Signature
from typing import Any

POSITIONAL = (Parameter.POSITIONAL_ONLY, Parameter.POSITIONAL_OR_KEYWORD)
VARIADIC = (Parameter.VAR_POSITIONAL, Parameter.VAR_KEYWORD)
# The default of a required parameter that a decorator may supply.
MAYBE_INJECTED = object()

_ARGS = Parameter("args", Parameter.VAR_POSITIONAL)
_KWARGS = Parameter("kwargs", Parameter.VAR_KEYWORD)


@dataclass(frozen=True)
class _Forwarding:
    """How a wrapper calls the wrapped function. The defaults describe an unrecognized call."""

    leading: int | None = None  # the number of arguments before *args
    keywords: frozenset[str] = frozenset()  # the keywords that the wrapper always supplies
    may_add: bool = True  # whether it may supply other arguments
    may_remove: bool = True  # whether it may consume keywords


def caller_signature(function: Any) -> Signature:
    """Returns the signature for callers."""
    wrapped = getattr(function, "__wrapped__", None)
    declared = getattr(function, "__signature__", None)
    if wrapped is None or inspect.ismethod(function) or declared is not getattr(wrapped, "__signature__", None):
        return inspect.signature(function, annotation_format=Format.FORWARDREF)
    own = _own_parameters(function)
    named = [p for p in own if p.kind not in VARIADIC]
    variadic: dict[int, str] = {p.kind: p.name for p in own if p.kind in VARIADIC}
    forwarding = _read_forwarding(function, variadic.get(_ARGS.kind), variadic.get(_KWARGS.kind))
    inner = list(caller_signature(wrapped).parameters.values())
    positional = [p.name for p in inner if p.kind in POSITIONAL]
    if forwarding.may_remove:
        inner = _with_variadic(inner, _KWARGS)
    supplied = {*positional[: forwarding.leading or 0], *forwarding.keywords, *(p.name for p in named)}
    if _ARGS.kind not in variadic:
        inner = [p.replace(kind=p.KEYWORD_ONLY) if p.kind in POSITIONAL else p for p in inner]
    forwarded = [p for p in inner if p.name not in supplied and _carrier(p) in variadic]
    if forwarding.may_add or any(p.kind in POSITIONAL and p.default is not p.empty for p in named):
        forwarded = [p.replace(default=MAYBE_INJECTED) if is_required(p) else p for p in forwarded]
    if any(p.kind is p.POSITIONAL_ONLY for p in forwarded):
        named = [p.replace(kind=p.POSITIONAL_ONLY) if p.kind in POSITIONAL else p for p in named]
    return Signature(sorted(named + forwarded, key=lambda p: p.kind))


def may_shift_arguments(function: Any) -> bool:
    """Reports whether a wrapper may pass positional arguments to other parameters than caller_signature shows."""
    if not hasattr(function, "__wrapped__"):
        return False
    variadic = {p.kind: p.name for p in _own_parameters(function)}
    if _ARGS.kind not in variadic:
        return False
    forwarding = _read_forwarding(function, variadic.get(_ARGS.kind), variadic.get(_KWARGS.kind))
    return forwarding.leading is None or may_shift_arguments(function.__wrapped__)


def may_supply_arguments(function: Any) -> bool:
    """Reports whether a wrapper may supply an argument that the caller omits."""
    if not hasattr(function, "__wrapped__"):
        return False
    variadic = {p.kind: p.name for p in _own_parameters(function)}
    forwarding = _read_forwarding(function, variadic.get(_ARGS.kind), variadic.get(_KWARGS.kind))
    return forwarding.may_add or may_supply_arguments(function.__wrapped__)


def payload_mismatch(sender: Any, receiver: Any) -> str | None:
    """Returns what the receiver must change to accept every payload of the sender, or None.

    Payloads are keyed by parameter name, even for *args and **kwargs, so those absorb no other parameter.
    A parameter that a decorator may supply gets the benefit of the doubt.
    """
    sent, accepted = caller_signature(sender).parameters, caller_signature(receiver).parameters
    for name, p in sent.items():
        if name not in accepted and p.default is not MAYBE_INJECTED and p is not _KWARGS:
            return f"add the parameter {str(p.replace(annotation=p.empty, default=p.empty))!r}"
    for name, p in accepted.items():
        if not is_required(p):
            continue
        if name not in sent:
            return f"remove the parameter {name!r}"
        if not is_required(sent[name]) and sent[name].default is not MAYBE_INJECTED:
            return f"give the parameter {name!r} a default"
    return None


def is_required(parameter: Parameter) -> bool:
    return parameter.default is parameter.empty and parameter.kind not in VARIADIC


def _carrier(parameter: Parameter) -> Any:
    """Returns the kind of variadic parameter that a wrapper needs to forward a parameter."""
    return _ARGS.kind if parameter.kind <= _ARGS.kind else _KWARGS.kind


def _with_variadic(parameters: list[Parameter], variadic: Parameter) -> list[Parameter]:
    taken = any(p.kind is variadic.kind or p.name == variadic.name for p in parameters)
    return parameters if taken else [*parameters, variadic]


def _own_parameters(wrapper: Any) -> list[Parameter]:
    # functools.wraps copies __signature__, which then hides the wrapper's own parameters.
    if not inspect.isfunction(wrapper) or hasattr(wrapper, "__signature__"):
        return [_ARGS, _KWARGS]
    signature = inspect.signature(wrapper, follow_wrapped=False, annotation_format=Format.FORWARDREF)
    return list(signature.parameters.values())


def _read_forwarding(wrapper: Any, args: str | None, kwargs: str | None) -> _Forwarding:
    try:
        source = inspect.getsource((wrapper if inspect.isfunction(wrapper) else wrapper.__call__).__code__)
        tree = ast.parse("if True:\n" + source if source[0].isspace() else source)
    except (AttributeError, OSError, SyntaxError):
        return _Forwarding()
    nodes = _body_nodes(tree)
    aliases = _names_of_wrapped(wrapper)
    calls = [node for node in nodes if isinstance(node, ast.Call) and ast.unparse(node.func) in aliases]
    shapes = {_shape(call, args) for call in calls}
    changed = [_changed_variable(node) for node in nodes]
    inspected = {node.value for node in nodes if isinstance(node, ast.Attribute)}
    escapes = {node for node in nodes if _name(node) in aliases} - inspected - {call.func for call in calls}
    if len({leading for leading, _ in shapes}) != 1 or args in changed or escapes:
        return _Forwarding()
    unpacked = [keyword.value for call in calls for keyword in call.keywords if keyword.arg is None]
    uses = [node for node in nodes if _name(node) == kwargs]
    leading, _ = next(iter(shapes))
    return _Forwarding(
        leading,
        frozenset.intersection(*(keywords for _, keywords in shapes)),
        may_add=leading is None or len(shapes) > 1 or set(uses) != set(unpacked),
        may_remove=kwargs in changed or not unpacked or any(_name(node) != kwargs for node in unpacked),
    )


def _body_nodes(tree: ast.AST) -> list[ast.AST]:
    """Returns the nodes inside the outermost function, without its decorators."""
    for node in ast.walk(tree):
        if isinstance(node, ast.Lambda):
            return list(ast.walk(node.body))
        if isinstance(node, (ast.FunctionDef, ast.AsyncFunctionDef)):
            return [child for statement in node.body for child in ast.walk(statement)]
    return []


def _names_of_wrapped(wrapper: Any) -> set[str]:
    wrapped = wrapper.__wrapped__
    if not inspect.isfunction(wrapper):
        return {f"self.{name}" for name, value in vars(wrapper).items() if value is wrapped}
    names = set()
    for name, cell in zip(wrapper.__code__.co_freevars, wrapper.__closure__ or ()):
        with contextlib.suppress(ValueError):  # the cell is empty
            if cell.cell_contents is wrapped:
                names.add(name)
    return names


def _shape(call: ast.Call, args: str | None) -> tuple[int | None, frozenset[str]]:
    """Returns the number of arguments before a final *args (None for other forms), and the keywords."""
    leading = list(call.args)
    forwards_args = bool(leading) and ast.unparse(leading[-1]) == f"*{args}"
    if forwards_args:
        leading.pop()
    known = forwards_args == bool(args) and not any(isinstance(node, ast.Starred) for node in leading)
    return len(leading) if known else None, frozenset(keyword.arg for keyword in call.keywords if keyword.arg)


def _changed_variable(node: ast.AST) -> str:
    """Returns the variable that a node assigns or removes an item from, or ""."""
    match node:
        case ast.Name(id=name, ctx=ast.Store()):
            return name
        case ast.Subscript(value=value, ctx=ast.Del()) | ast.Attribute(value=value, attr="pop"):
            return _name(value)
    return ""


def _name(node: ast.AST) -> str:
    return node.id if isinstance(node, ast.Name) else ""
