using System.Text;

namespace Orrery;

/// <summary>
/// An attempt's log lines, kept until they are acknowledged (agent-protocol.md, "Logs and progress").
/// It has its own lock, so that a handler that logs heavily does not delay the session.
/// </summary>
internal sealed class AttemptLog(AttemptId id)
{
    // Sizes are in characters. JSON escapes can make a message six times as large, which still fits in a frame.
    private const int MaxUnackedSize = 1 << 20, MaxUnsentSize = 1 << 20, MessageSize = 128 << 10;
    private const int ResendAfterMs = 10_000;

    private readonly Lock gate = new();
    private readonly Queue<LogLine> unacked = new(), unsent = new();
    private long unackedSize, unsentSize, droppedLines, droppedBytes, lastSeq, resendAt;
    private bool isClosed;

    public long Size => unackedSize + unsentSize;

    public bool IsOverdue => unacked.Count > 0 && Lease.Now >= resendAt;

    /// <summary>If the buffer is full, it keeps the oldest lines, which were sent, and the newest.</summary>
    public void Append(string level, string text)
    {
        lock (gate)
        {
            if (isClosed)
            {
                return; // A task that the handler left behind is logging.
            }

            var line = new LogLine(++lastSeq, DateTimeOffset.UtcNow.ToUnixTimeMilliseconds(), level, text);
            unsent.Enqueue(line);
            unsentSize += SizeOf(line);
            while (unsentSize > MaxUnsentSize)
            {
                var dropped = unsent.Dequeue();
                unsentSize -= SizeOf(dropped);
                droppedLines++;
                droppedBytes += Encoding.UTF8.GetByteCount(dropped.Text);
            }
        }
    }

    /// <summary>Ends the log, and returns the number of its last line.</summary>
    public long Close()
    {
        lock (gate)
        {
            isClosed = true;
            return lastSeq;
        }
    }

    /// <summary>Sends new lines. After <see cref="Close"/>, it sends them all, because they must precede the result.</summary>
    public void Flush(Connection connection)
    {
        List<LogLine> lines = [];
        lock (gate)
        {
            resendAt = unacked.Count == 0 ? Lease.Now + ResendAfterMs : resendAt;
            while ((isClosed || unackedSize < MaxUnackedSize) && unsent.TryDequeue(out var line))
            {
                lines.Add(line with { DroppedLines = droppedLines, DroppedBytes = droppedBytes });
                droppedLines = droppedBytes = 0;
                unacked.Enqueue(lines[^1]);
                unsentSize -= SizeOf(line);
                unackedSize += SizeOf(line);
            }
        }

        Send(connection, lines);
    }

    public void Resend(Connection connection)
    {
        resendAt = Lease.Now + ResendAfterMs;
        Send(connection, unacked);
    }

    public void Acknowledge(long seq)
    {
        while (unacked.TryPeek(out var line) && line.Seq <= seq)
        {
            unackedSize -= SizeOf(unacked.Dequeue());
            resendAt = Lease.Now + ResendAfterMs;
        }
    }

    private void Send(Connection connection, IEnumerable<LogLine> lines)
    {
        var offset = 0L;
        foreach (var group in lines.GroupBy(line => (offset += SizeOf(line)) / MessageSize))
        {
            connection.Send(new { Log = new { id.Job, id.Fence, Lines = group.ToArray() } });
        }
    }

    private static int SizeOf(LogLine line) => line.Text.Length + 64;
}
