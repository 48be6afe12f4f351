"""The request that creates a job."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field, fields
from typing import Any, Generic, TypeVar

from .. import _ignored
from .._submission_gen import DURATION_FIELDS, SubmissionOptions
from . import without
from .provisional import PROVISIONAL_ID
from .values import format_duration, json_object, payload_fields, to_json_value

R = TypeVar("R", covariant=True, default=Any)

# The metadata key for the number of arguments that a decorated task receives by position. It is not
# part of the payload, so that deduplication ignores it. A payload field of this name overrides it.
POSITIONAL_KEY = "orrery.positional"

DEFAULT_ATTEMPTS = 5
_ORDERED_ATTEMPTS = 20


def default_attempts(options: Mapping[str, Any]) -> int:
    """Returns the max_attempts that a node gives a submitted or detached job if nothing sets it."""
    has_key = options.get("ordering_key") or options.get("ordering_key_from")
    return _ORDERED_ATTEMPTS if has_key and "ordering_key" not in without.turned_off(options) else DEFAULT_ATTEMPTS


@dataclass
class Submission(SubmissionOptions, Generic[R]):
    """A request to create a job whose result has the type R.

    Only `type` is required. Every other field of the API is a keyword argument (see
    SubmissionOptions). If an option is None, the node uses the value of the job's type or task,
    or else the default. The options are listed in docs/guides/jobs.md.
    """

    type: str
    # Any JSON value, or bytes.
    payload: Any = None
    _decode_result: Callable[[Any], R] | None = field(default=None, kw_only=True, repr=False, compare=False)
    # The options that the task had before the enqueue hooks ran.
    _task_options: Mapping[str, Any] = field(default_factory=dict, kw_only=True, repr=False, compare=False)
    # The names of the options that the task declares. The node restores them unless the request turns them off.
    _declared_options: tuple[str, ...] = field(default=(), kw_only=True, repr=False, compare=False)
    # The names that were passed to Task.options, or None if no task created the submission.
    _task_overrides: tuple[str, ...] | None = field(default=None, kw_only=True, repr=False, compare=False)
    # Whether max_attempts holds the default, in place of the task's value that the caller removed.
    _has_default_attempts: bool = field(default=False, kw_only=True, repr=False, compare=False)
    # The payload without the defaults of the function and of models, if it has any.
    _explicit_payload: Any = field(default=None, kw_only=True, repr=False, compare=False)
    _positional: int | None = field(default=None, kw_only=True, repr=False, compare=False)
    _provisional_id: int | None = field(default=None, kw_only=True, repr=False, compare=False)

    def body(self) -> dict[str, Any]:
        """Returns the submission as a JSON-compatible request body."""
        _ignored.check_retry(self.retry)
        body: dict[str, Any] = {}
        for name, value in vars(self).items():
            if value is None or (name == "unique" and value is False):  # the API has `without` instead
                continue
            if name == "payload":
                body.update(payload_fields(value))
            elif not name.startswith("_"):
                body[name] = format_duration(value) if name in DURATION_FIELDS else to_json_value(value)

        # A hook or the caller may have set `without` after the submission took the task's options.
        for name in without.turned_off(body).intersection(self._declared_options) - {*(self._task_overrides or ())}:
            body.pop(name, None)

        # A submission by name cannot know its task's options, so unique=False counts as a removal.
        refuses_unique = self.unique is False and self._task_overrides is None
        if removed := without.removed(["unique"] if refuses_unique else self._declared_options, body):
            body["without"] = [*body.get("without", ()), *removed]

        if self._positional is not None:
            body["metadata"] = {**body.get("metadata", {}), POSITIONAL_KEY: str(self._positional)}
        if self._provisional_id:
            body["metadata"] = {**body.get("metadata", {}), PROVISIONAL_ID: str(self._provisional_id)}
            body["correlation_id"] = self.correlation_id or str(self._provisional_id)
        elif PROVISIONAL_ID in body.get("metadata", ()):  # copied from another job
            body["metadata"] = {key: value for key, value in body["metadata"].items() if key != PROVISIONAL_ID}
        return body

    def _template_body(self) -> dict[str, Any]:
        """Returns the body for a tick, an awaited child or a compensation, whose ordering key adds no attempts."""
        body = self.body()
        if self._has_default_attempts and self.max_attempts == _ORDERED_ATTEMPTS:
            body["max_attempts"] = DEFAULT_ATTEMPTS
        return body

    def _chosen_options(self) -> list[str]:
        """Returns the names of the options that were set for this submission, and not for its whole task."""
        if self._task_overrides is not None:
            return list(self._task_overrides)
        return [option.name for option in fields(SubmissionOptions) if getattr(self, option.name) is not None]

    def _payload_without_metadata(self) -> Any:
        """Returns the payload for a request that cannot set metadata."""
        return self.payload if self._positional is None else {**self.payload, POSITIONAL_KEY: self._positional}


@dataclass
class _WorkflowSubmission(Submission[Any]):
    _version: int | None = field(default=None, kw_only=True)

    def body(self) -> dict[str, Any]:
        if options := super().body().keys() - {"type", "payload", "payload_bytes"}:
            raise ValueError(f"a workflow takes no options; remove {', '.join(sorted(options))}")
        return json_object({"workflow": self.type, "version": self._version, "input": self.payload})


def workflow(name: str, input: Any = None, *, version: int | None = None) -> Submission[Any]:
    """Describes a run of a stored workflow, for use only with a job's invoke, map, race and detach.

    `input` is a JSON value. The child's result is the run's output. `version` defaults to the latest.
    An older version fails the parent job, unless the latest sets `allow_old_versions`.
    """
    return _WorkflowSubmission(name, input, _version=version)


def as_submission(job: Submission | str, payload: Any) -> Submission:
    if isinstance(job, str):
        return Submission(job, payload)
    if not isinstance(job, Submission):
        raise TypeError(
            f"job must be a job type (str) or an orrery.Submission, not {type(job).__name__}; "
            'use submit("echo", payload) or submit(Submission("echo", payload))'
        )
    if payload is not None:
        raise TypeError("do not pass payload together with a Submission; set Submission.payload instead")
    return job
