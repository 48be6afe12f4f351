namespace Orrery;

/// <summary>How long the agent owns its attempts (agent-protocol.md, "Lease expiry"). Times are those of <see cref="Now"/>.</summary>
internal sealed class Lease
{
    private long expiresAt;

    /// <summary>A monotonic clock, in milliseconds.</summary>
    public static long Now => Environment.TickCount64;

    public long DurationMs { get; set; } = 15_000;

    public long MarginMs { get; set; } = 3_000;

    /// <summary>When the agent sent the last hello or heartbeat that was acknowledged.</summary>
    public long RenewedAt { get; private set; }

    /// <summary>Counts from when the message was sent, because the leader may have received it at any time since.</summary>
    public void Renew(long sentAt)
    {
        RenewedAt = Math.Max(RenewedAt, sentAt);
        expiresAt = Math.Max(expiresAt, sentAt + DurationMs);
    }

    /// <summary>Whether the handler may run. Its token is cancelled a little early, so that it has time to exit.</summary>
    public bool Covers(Attempt attempt) => Now < ExitBy(attempt) - MarginMs / 3;

    /// <summary>Whether the handler should have exited by now. After a pause of the process, it first gets a chance to see its token.</summary>
    public bool IsOutlivedBy(Attempt attempt) => Now >= ExitBy(attempt) && Now >= attempt.StoppedAt + MarginMs / 4;

    private long ExitBy(Attempt attempt) => Math.Max(expiresAt, RenewedAt + attempt.LeaseMs) - MarginMs;
}
