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

/// <summary>The attempt that a handler is running. Its members are safe for concurrent use and never wait for the network.</summary>
public sealed class JobContext
{
    private readonly Attempt attempt;

    internal JobContext(Attempt attempt) => this.attempt = attempt;

    /// <summary>The job's ID, which is the same in every attempt.</summary>
    public long Id => attempt.Id.Job;

    /// <summary>A fencing token that increases with every attempt of the job.</summary>
    public long Fence => attempt.Id.Fence;

    /// <summary>The job's type.</summary>
    public string Type => attempt.Dispatch.Type;

    /// <summary>The job's queue.</summary>
    public string Queue => attempt.Dispatch.Queue;

    /// <summary>The attempt's number, starting at 1.</summary>
    public int Attempt => attempt.Dispatch.Attempt;

    /// <summary>The number that the last attempt will have if the job keeps failing.</summary>
    public int MaxAttempts => attempt.Dispatch.MaxAttempts;

    /// <summary>The metadata that the job was submitted with.</summary>
    public IReadOnlyDictionary<string, string> Metadata => attempt.Dispatch.Metadata ?? [];

    /// <summary>Why the handler's token was cancelled.</summary>
    public StopReason StopReason => attempt.StopReason;

    /// <summary>Reports progress as a percentage from 0 to 100.</summary>
    public void ReportProgress(double percent, string? message = null) =>
        attempt.SetProgress(new(Id, Fence, double.IsNaN(percent) ? 0 : Math.Clamp(percent, 0, 100), Wire.Truncate(message, 1024)));

    /// <summary>Writes a line to the job's log only. Lines that the handler writes to an <see cref="ILogger"/> go there too.</summary>
    public void Log(string text, LogLevel level = LogLevel.Information) => attempt.Log.Append(
        level switch { <= LogLevel.Debug => "debug", LogLevel.Information => "info", LogLevel.Warning => "warn", _ => "error" },
        Wire.Truncate(text, 64 << 10));
}
