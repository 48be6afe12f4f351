using System.Net;
using System.Net.Security;
using System.Net.Sockets;
using System.Text;

namespace Orrery;

/// <summary>
/// Just enough HTTP/1.1 for a readiness probe and a WebSocket handshake. HttpClient opens its connections on the
/// thread pool, even for a synchronous request, and the agent must not depend on the pool (see <see cref="Threads"/>).
/// </summary>
internal sealed class BlockingHttp : IDisposable
{
    private const int MaxResponseBytes = 64 << 10;

    private readonly Uri address;
    private readonly Socket socket;

    public BlockingHttp(Endpoints endpoints, Uri address, int timeoutMs)
    {
        var proxy = address.IsLoopback || HttpClient.DefaultProxy.IsBypassed(address) ? null : HttpClient.DefaultProxy.GetProxy(address);
        this.address = address;
        socket = Dial(proxy ?? address, timeoutMs);
        Stream = new NetworkStream(socket);
        try
        {
            if (proxy is not null)
            {
                Tunnel(proxy);
            }

            if (address.Scheme == "https")
            {
                var tls = new SslStream(Stream);
                var options = endpoints.TlsOptions();
                options.TargetHost = address.IdnHost;
                tls.AuthenticateAsClient(options);
                Stream = tls;
            }
        }
        catch
        {
            Dispose();
            throw;
        }
    }

    public sealed record Response(int Status, Dictionary<string, string> Headers, string Body);

    public Stream Stream { get; }

    public Response Get(string path, IEnumerable<(string, string)> headers) => Request($"GET {address.AbsolutePath}{path}", headers);

    public void RemoveTimeouts() => socket.ReceiveTimeout = socket.SendTimeout = 0;

    /// <summary>Also interrupts reads and writes on other threads.</summary>
    public void Dispose() => socket.Dispose();

    private static Socket Dial(Uri target, int timeoutMs)
    {
        var error = SocketError.HostNotFound;
        foreach (var ip in Dns.GetHostAddresses(target.IdnHost))
        {
            // A blocking Connect has no timeout, so start the connection and then poll it.
            Socket? socket = null;
            try
            {
                socket = new(ip.AddressFamily, SocketType.Stream, ProtocolType.Tcp) { Blocking = false, NoDelay = true };
                socket.Connect(ip, target.Port);
            }
            catch (SocketException e) when (e.SocketErrorCode != SocketError.WouldBlock)
            {
                error = e.SocketErrorCode;
                socket?.Dispose();
                continue;
            }
            catch (SocketException)
            {
                // The connection is in progress.
            }

            error = socket!.Poll(TimeSpan.FromMilliseconds(timeoutMs), SelectMode.SelectWrite)
                ? (SocketError)(int)socket.GetSocketOption(SocketOptionLevel.Socket, SocketOptionName.Error)!
                : SocketError.TimedOut;
            if (error == SocketError.Success)
            {
                socket.Blocking = true;
                socket.ReceiveTimeout = socket.SendTimeout = timeoutMs;
                return socket;
            }

            socket.Dispose();
        }

        throw new SocketException((int)error);
    }

    private void Tunnel(Uri proxy)
    {
        (string, string)[] headers = HttpClient.DefaultProxy.Credentials?.GetCredential(proxy, "Basic") is { } user
            ? [("Proxy-Authorization", "Basic " + Convert.ToBase64String(Encoding.UTF8.GetBytes($"{user.UserName}:{user.Password}")))]
            : [];
        var status = Request($"CONNECT {address.Host}:{address.Port}", headers).Status;
        if (status != 200)
        {
            throw new IOException($"The proxy {proxy.Authority} returned {status}.");
        }
    }

    private Response Request(string request, IEnumerable<(string Name, string Value)> headers)
    {
        var lines = string.Concat(headers.Select(h => $"{h.Name}: {h.Value}\r\n"));
        Stream.Write(Encoding.UTF8.GetBytes($"{request} HTTP/1.1\r\nHost: {address.Authority}\r\n{lines}\r\n"));

        // Read single bytes, so that nothing after the head is consumed.
        var head = new StringBuilder();
        while (head is not [.., '\r', '\n', '\r', '\n'])
        {
            var next = Stream.ReadByte();
            head.Append(next >= 0 && head.Length < MaxResponseBytes ? (char)next : throw new IOException("The HTTP response is incomplete."));
        }

        var received = head.ToString().Split("\r\n");
        var fields = new Dictionary<string, string>(StringComparer.OrdinalIgnoreCase);
        foreach (var field in received.Skip(1).Select(line => line.Split(':', 2, StringSplitOptions.TrimEntries)))
        {
            fields[field[0]] = field[^1];
        }

        var body = new byte[Math.Min(int.Parse(fields.GetValueOrDefault("Content-Length", "0")), MaxResponseBytes)];
        Stream.ReadExactly(body);
        return new(int.Parse(received[0].Split(' ')[1]), fields, Encoding.UTF8.GetString(body));
    }
}
