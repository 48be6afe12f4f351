namespace Orrery;

/// <summary>Why the agent cancelled a handler's token.</summary>
public enum StopReason
{
    /// <summary>The token is not cancelled.</summary>
    None,

    /// <summary>A client cancelled the job.</summary>
    Cancelled,

    /// <summary>The attempt exceeded the job's timeout.</summary>
    Timeout,

    /// <summary>The host is shutting down. The job runs again elsewhere.</summary>
    Shutdown,

    /// <summary>The agent could not renew its lease. Stop immediately, because another agent may start the job.</summary>
    LeaseLost,

    /// <summary>The cluster took the job away. Stop immediately, because another agent may start the job.</summary>
    Dropped,
}

/// <summary>
/// The attempt that a handler is running. Its members are safe for concurrent use and never wait for the network.
/// In a unit test, create one with <c>new()</c>. It discards progress and log lines, unless you override those methods.
/// </summary>
public class JobContext
{
    /// <summary>The job's ID, which is the same in every attempt.</summary>
    public long Id { get; init; } = 1;

    /// <summary>A fencing token that increases with every attempt of the job.</summary>
    public long Fence { get; init; } = 1;

    /// <summary>The job's type.</summary>
    public string Type { get; init; } = "";

    /// <summary>The job's queue.</summary>
    public string Queue { get; init; } = "default";

    /// <summary>The attempt's number, starting at 1.</summary>
    public int Attempt { get; init; } = 1;

    /// <summary>The number that the last attempt will have if the job keeps failing.</summary>
    public int MaxAttempts { get; init; } = 5;

    /// <summary>The metadata that the job was submitted with.</summary>
    public IReadOnlyDictionary<string, string> Metadata { get; init; } = new Dictionary<string, string>();

    /// <summary>Why the handler's token was cancelled.</summary>
    public virtual StopReason StopReason { get; init; }

    /// <summary>Reports progress as a percentage from 0 to 100.</summary>
    public virtual void ReportProgress(double percent, string? message = null) { }

    /// <summary>Writes a line to the job's log only. Lines that the handler writes to an <see cref="ILogger"/> go there too.</summary>
    public virtual void Log(string text, LogLevel level = LogLevel.Information) { }
}

/// <summary>The context of an attempt that the agent runs.</summary>
internal sealed class AttemptContext : JobContext
{
    private readonly Attempt attempt;

    public AttemptContext(Attempt attempt)
    {
        this.attempt = attempt;
        Id = attempt.Id.Job;
        Fence = attempt.Id.Fence;
        Type = attempt.Dispatch.Type;
        Queue = attempt.Dispatch.Queue;
        Attempt = attempt.Dispatch.Attempt;
        MaxAttempts = attempt.Dispatch.MaxAttempts;
        Metadata = attempt.Dispatch.Metadata ?? [];
    }

    public override StopReason StopReason => attempt.StopReason;

    public override void ReportProgress(double percent, string? message = null) =>
        attempt.SetProgress(new(Id, Fence, double.IsNaN(percent) ? 0 : Math.Clamp(percent, 0, 100), Wire.Truncate(message, 1024)));

    public override void Log(string text, LogLevel level = LogLevel.Information) => attempt.Log.Append(
        level switch { <= LogLevel.Debug => "debug", LogLevel.Information => "info", LogLevel.Warning => "warn", _ => "error" },
        Wire.Truncate(text, 64 << 10));
}
