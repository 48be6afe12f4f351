using System.Diagnostics;
using System.Net;
using System.Net.Sockets;

/// <summary>Three real nodes with TLS and a token, and the processes that a test starts against them.</summary>
sealed class Cluster : IDisposable
{
    readonly string binary = Environment.GetEnvironmentVariable("ORRERY_BINARY")!;
    readonly string directory;
    readonly List<Process> processes = [];

    public Cluster(string directory)
    {
        this.directory = Directory.CreateDirectory(directory).FullName;
        File.WriteAllText(PathOf("token"), $"# A comment.\ntest: {Guid.NewGuid():N}\n");
        Cli("cluster", "key", "--out", PathOf("key"));
        File.WriteAllText(PathOf("ca.pem"), Cli("cluster", "ca", PathOf("key")));

        var ports = FreeAddresses(6);
        for (var i = 0; i < 3; i++)
        {
            Nodes["https://" + ports[i]] = Start(binary,
                "server", "--data", PathOf($"node{i}"), "--http", ports[i], "--token-file", PathOf("token"), "--tls-auto", "--log-level", "error",
                "--cluster", ports[3 + i], "--cluster-key-file", PathOf("key"), "--bootstrap-expect", "3", "--join", string.Join(',', ports[3..]));
        }

        // Clients in this process and all later child processes take these settings.
        Environment.SetEnvironmentVariable("ORRERY_ADDR", string.Join(',', Nodes.Keys));
        Environment.SetEnvironmentVariable("ORRERY_TOKEN_FILE", PathOf("token"));
        Environment.SetEnvironmentVariable("ORRERY_CA_FILE", PathOf("ca.pem"));
    }

    /// <summary>The nodes' processes, by URL.</summary>
    public Dictionary<string, Process> Nodes { get; } = [];

    public static string[] FreeAddresses(int count)
    {
        var listeners = Enumerable.Range(0, count).Select(_ => new TcpListener(IPAddress.Loopback, 0)).ToList();
        listeners.ForEach(listener => listener.Start());
        string[] addresses = [.. listeners.Select(listener => listener.LocalEndpoint.ToString()!)];
        listeners.ForEach(listener => listener.Dispose());
        return addresses;
    }

    public static void Signal(Process process, string name) => Process.Start("sh", ["-c", $"kill -{name} {process.Id}"]).WaitForExit();

    public string PathOf(string name) => Path.Combine(directory, name);

    public string Cli(params string[] args)
    {
        using var process = Process.Start(new ProcessStartInfo(binary, args) { RedirectStandardOutput = true, RedirectStandardError = true })!;
        var errors = process.StandardError.ReadToEndAsync();
        var output = process.StandardOutput.ReadToEnd();
        process.WaitForExit();
        return process.ExitCode == 0 ? output : throw new InvalidOperationException($"orrery {string.Join(' ', args)} failed: {errors.Result}");
    }

    public Process StartDotnet(params string[] args) => Start(Environment.ProcessPath!, [.. args, "--Logging:LogLevel:Microsoft=Warning"]);

    /// <summary>Starts a worker that serves only this queue, and has the queue's name as its ID.</summary>
    public Process StartWorker(string queue, params string[] settings) =>
        StartDotnet([typeof(Worker).Assembly.Location, "worker", $"--Orrery:Queues={queue}", $"--Orrery:AgentId={queue}", .. settings]);

    public void KillAgents() => Kill(processes.Except(Nodes.Values));

    public void Dispose() => Kill(processes);

    static void Kill(IEnumerable<Process> targets)
    {
        foreach (var process in targets)
        {
            process.Kill();
            process.WaitForExit();
        }
    }

    Process Start(string program, params string[] args)
    {
        processes.Add(Process.Start(new ProcessStartInfo(program, args) { WorkingDirectory = directory })!);
        return processes[^1];
    }
}
