using System.Text.Json.Serialization;

namespace Orrery;

// The messages of docs/reference/agent-protocol.md, with only the fields that this agent uses.
// Small outgoing messages are anonymous objects where they are sent.

/// <summary>A message from a node. One property is set, or none if the kind is unknown.</summary>
internal sealed record NodeMessage(
    Welcome? Welcome, NodeAddresses? Nodes, Dispatch? Dispatch, HeartbeatAck? HeartbeatAck, AttemptId? ResultAck, LogAck? LogAck,
    Cancel? Cancel, AttemptId? Recall, Notice? Drain, Notice? Bye, NodeError? Error, CallRequest? Call);

internal sealed record AttemptId(long Job, long Fence);

internal sealed record Welcome(string? Cluster, long LeaseMs, long MarginMs, long HeartbeatMs, string[]? Nodes, AttemptId[]? Drop, long DispatchSeq);

internal sealed record NodeAddresses(string[]? Nodes);

internal sealed record Dispatch(
    long Job, long Fence, string Type, string Queue, int Attempt, int MaxAttempts, JsonElement? Payload, byte[]? PayloadBytes,
    Dictionary<string, string>? Metadata, long TimeoutMs, long LeaseMs, long StartWithinMs, long DispatchSeq);

internal sealed record HeartbeatAck(long Seq, AttemptId[]? Drop, AttemptLease[]? Leases, long DispatchSeq);

internal sealed record AttemptLease(long Job, long Fence, long LeaseMs);

internal sealed record LogAck(long Job, long Fence, long Seq, bool Resend);

internal sealed record Cancel(long Job, long Fence, bool Drop);

internal sealed record Notice(string? Reason);

internal sealed record NodeError(string? Code, string? Message, bool Fatal, string? Ignored);

internal sealed record CallRequest(long Call, bool FireAndForget);

internal sealed record Assignment(long Job, long Fence, bool Waiting);

internal sealed record Progress(long Job, long Fence, double Percent, string Message);

internal sealed record LogLine(long Seq, long TimeMs, string Level, string Text, long DroppedLines = 0, long DroppedBytes = 0);

internal sealed record Result(string Outcome)
{
    public long Job { get; init; }
    public long Fence { get; init; }
    [JsonPropertyName("result")]
    public RawJson? Value { get; init; }
    public bool ResultDiscarded { get; init; }
    public string? Warning { get; init; }
    public ResultError? Error { get; init; }
    public long SnoozeMs { get; init; }
    public long RunningUs { get; init; }
    public long LogSeq { get; init; }
}

internal sealed record ResultError(string Kind, string Message)
{
    public string[]? BaseKinds { get; init; }
    public string? Stack { get; init; }
    public int? HttpStatus { get; init; }
    public bool Permanent { get; init; }
    public long RetryAfterMs { get; init; }
}
