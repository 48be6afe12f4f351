using System.Collections.Concurrent;

namespace Orrery;

/// <summary>One connection to a node. Sending only queues a message, which the connection's own thread writes.</summary>
internal sealed class Connection : IDisposable
{
    // Well below the limits of a frame (agent-protocol.md, "Limits"). A larger message gets a frame to itself.
    private const int MaxBatchBytes = 512 << 10, MaxBatchMessages = 1_000;

    private readonly BlockingWebSocket socket;

    // The outbox and the log buffers bound this queue, and a node that stops reading loses the connection.
    private readonly BlockingCollection<byte[]?> queue = [];

    public Connection(Uri address, BlockingWebSocket socket)
    {
        Address = address;
        this.socket = socket;
        Threads.Start("Orrery writer", WriteFrames);
    }

    public Uri Address { get; }

    /// <summary>A time just before the hello was sent.</summary>
    public long OpenedAt { get; } = Lease.Now;

    public void Send(object message) => SendEncoded(Wire.Encode(message));

    public void SendEncoded(byte[] message) => queue.Add(message);

    /// <summary>Closes the WebSocket after the queued messages. Later messages are not sent.</summary>
    public void FinishSending() => queue.Add(null);

    /// <summary>Blocks until a frame arrives. Throws when the connection ends.</summary>
    public NodeMessage[] Receive() => Wire.DecodeFrame(socket.Receive());

    /// <summary>Breaks the connection. Any thread may call it.</summary>
    public void Dispose()
    {
        FinishSending();
        socket.Dispose();
    }

    private void WriteFrames()
    {
        try
        {
            var next = queue.Take();
            while (next is not null)
            {
                // Send everything that is queued in one frame, but never wait for more.
                List<byte> frame = [(byte)'[', .. next];
                bool hasNext;
                for (var count = 1; (hasNext = queue.TryTake(out next)) && next is not null; count++)
                {
                    if (count == MaxBatchMessages || frame.Count + next.Length > MaxBatchBytes)
                    {
                        break;
                    }

                    frame.Add((byte)',');
                    frame.AddRange(next);
                }

                socket.SendText([.. frame, (byte)']']);
                next = hasNext ? next : queue.Take();
            }

            socket.SendClose();
        }
        catch (Exception)
        {
            socket.Dispose(); // The reader then fails too, and reconnects.
        }
    }
}
