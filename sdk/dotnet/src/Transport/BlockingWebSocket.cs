using System.Buffers.Binary;
using System.Security.Cryptography;

namespace Orrery;

/// <summary>
/// A WebSocket client (RFC 6455) for one reading thread and any number of writers. ClientWebSocket completes every
/// read on the thread pool (see <see cref="Threads"/>). In another language, use a WebSocket library instead.
/// </summary>
internal sealed class BlockingWebSocket(BlockingHttp http) : IDisposable
{
    private const string Subprotocol = "orrery.v1.json";
    private const int Text = 1, Close = 8, Ping = 9, Pong = 10, Final = 0x80, Masked = 0x80, MaxMessageBytes = 2 << 20;

    private readonly Lock writing = new();

    /// <summary>Opens the agent endpoint (agent-protocol.md, "Connecting").</summary>
    public static BlockingWebSocket Connect(Endpoints endpoints, Uri address, int timeoutMs)
    {
        var http = new BlockingHttp(endpoints, address, timeoutMs);
        try
        {
            var response = http.Get("v1/agents/connect", [
                ("Connection", "Upgrade"), ("Upgrade", "websocket"), ("Sec-WebSocket-Version", "13"), ("Sec-WebSocket-Protocol", Subprotocol),
                ("Sec-WebSocket-Key", Convert.ToBase64String(RandomNumberGenerator.GetBytes(16))), .. endpoints.Headers()]);
            if (response.Status != 101 || response.Headers.GetValueOrDefault("Sec-WebSocket-Protocol") != Subprotocol)
            {
                throw new IOException($"The server returned {response.Status}: {Wire.Truncate(response.Body.Trim(), 1_000)}");
            }

            http.RemoveTimeouts(); // From here on, heartbeats detect a dead connection.
            return new(http);
        }
        catch
        {
            http.Dispose();
            throw;
        }
    }

    /// <summary>Returns the next message, and responds to pings on the way. Throws when the connection ends.</summary>
    public byte[] Receive()
    {
        using var message = new MemoryStream();
        while (true)
        {
            var header = Read(2);
            var length = header[1] switch
            {
                126 => BinaryPrimitives.ReadUInt16BigEndian(Read(2)),
                127 => BinaryPrimitives.ReadUInt64BigEndian(Read(8)),
                var small => small,
            };
            if (length > (ulong)(MaxMessageBytes - message.Length))
            {
                throw new IOException("The node sent a frame of more than 2 MiB.");
            }

            var data = Read((int)length);
            switch (header[0] & 0x0F)
            {
                case Close:
                    throw new IOException("The node closed the connection.");
                case Ping:
                    Write(Pong, data);
                    break;
                case < Close:
                    message.Write(data);
                    if ((header[0] & Final) != 0)
                    {
                        return message.ToArray();
                    }

                    break;
            }
        }
    }

    public void SendText(byte[] utf8) => Write(Text, utf8);

    public void SendClose() => Write(Close, [1000 >> 8, 1000 & 0xFF]);

    public void Dispose() => http.Dispose();

    private byte[] Read(int count)
    {
        var data = new byte[count];
        return http.Stream.ReadAtLeast(data, count, throwOnEndOfStream: false) == count ? data : throw new IOException("The connection was lost.");
    }

    private void Write(int opcode, byte[] data)
    {
        var n = data.Length;
        byte[] length = n switch
        {
            < 126 => [(byte)(Masked | n)],
            < 1 << 16 => [Masked | 126, (byte)(n >> 8), (byte)n],
            _ => [Masked | 127, 0, 0, 0, 0, (byte)(n >> 24), (byte)(n >> 16), (byte)(n >> 8), (byte)n],
        };
        var mask = RandomNumberGenerator.GetBytes(4);
        byte[] frame = [(byte)(Final | opcode), .. length, .. mask, .. data];
        for (var i = 0; i < n; i++)
        {
            frame[frame.Length - n + i] ^= mask[i % 4];
        }

        lock (writing)
        {
            http.Stream.Write(frame);
        }
    }
}
