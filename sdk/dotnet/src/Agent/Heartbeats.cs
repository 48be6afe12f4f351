namespace Orrery;

/// <summary>Renews the lease (agent-protocol.md, "Heartbeats and leases"). The caller holds the session's lock.</summary>
internal sealed class Heartbeats(AttemptTable attempts, Lease lease, AgentGauges gauges)
{
    private readonly List<(long Seq, long SentAt, AttemptId[] KeptRunning)> unacked = [];
    private long seq, sentAt, intervalMs;

    /// <summary>Tells the leader which dispatches a heartbeat accounts for ("Dispatch sequence numbers").</summary>
    public long LastDispatchSeq { get; set => field = Math.Max(field, value); }

    /// <summary>The attempts whose handlers outlived their leases, until the leader has acknowledged them.</summary>
    public HashSet<AttemptId> KeptRunning { get; } = [];

    public bool IsDue => Lease.Now >= sentAt + intervalMs;

    public bool IsAckOverdue => unacked.Count > 0 && Lease.Now > unacked[0].SentAt + Math.Max(intervalMs, 1_000);

    /// <summary>Starts again after a welcome. A new leader never acknowledges the heartbeats of the old one.</summary>
    public void Restart(long heartbeatMs)
    {
        intervalMs = heartbeatMs;
        unacked.Clear();
    }

    public void Send()
    {
        if (attempts.Connection is not { } connection)
        {
            return;
        }

        AttemptId[] keptRunning = [.. KeptRunning.Take(100)];
        sentAt = Lease.Now;
        unacked.Add((++seq, sentAt, keptRunning));
        connection.Send(new
        {
            Heartbeat = new { Seq = seq, attempts.Assigned, attempts.Outbox, LastDispatchSeq, KeptRunning = keptRunning, Gauges = gauges.Snapshot() },
        });
    }

    public void Acknowledge(HeartbeatAck ack)
    {
        attempts.Drop(ack.Drop);
        foreach (var longer in ack.Leases ?? [])
        {
            if (attempts.Find(longer.Job, longer.Fence) is { } attempt)
            {
                attempt.LeaseMs = Math.Max(attempt.LeaseMs, longer.LeaseMs);
            }
        }

        foreach (var heartbeat in unacked.Where(h => h.Seq == ack.Seq))
        {
            lease.Renew(heartbeat.SentAt);
            KeptRunning.ExceptWith(heartbeat.KeptRunning);
        }

        unacked.RemoveAll(h => h.Seq <= ack.Seq);
        LastDispatchSeq = ack.DispatchSeq;
    }
}
