namespace Orrery;

/// <summary>Chooses the node to connect to (agent-protocol.md, "Reconnecting"; connections.md, "Agents").</summary>
internal sealed class NodeList(Endpoints endpoints)
{
    private volatile Uri[] advertised = [], preferred = [];

    /// <summary>Ignores any address that would downgrade HTTPS or expose the token.</summary>
    public void Learn(string[]? addresses) => advertised =
    [
        .. (addresses ?? []).Select(Endpoints.Parse).OfType<Uri>()
            .Where(a => a.Scheme == "https" || (endpoints.Addresses.All(c => c.Scheme == "http") && endpoints.MaySendToken(a))),
    ];

    /// <summary>The addresses for one round of tries. Advertised ones are probed only after the configured ones have failed.</summary>
    public IEnumerable<Uri> Candidates(Uri? lost)
    {
        var first = Interlocked.Exchange(ref preferred, []);

        // The lost address goes last but is not skipped, because it may be a load balancer.
        foreach (var address in first.Union(endpoints.Addresses.Shuffle().OrderBy(a => a == lost)))
        {
            yield return address;
        }

        foreach (var node in Probe(advertised.Except(endpoints.Addresses)).Where(n => n.IsReady))
        {
            yield return node.Address;
        }
    }

    /// <summary>Decides whether to leave a node that has missed a heartbeat. Leaving does not help while the cluster has no leader.</summary>
    public bool ShouldLeave(Uri current)
    {
        var nodes = Probe(endpoints.Addresses.Union(advertised));
        Uri[] ready = [.. nodes.Where(n => n.IsReady).Select(n => n.Address)];
        preferred = [.. ready.Where(a => a != current)];
        return ready.Length > 0 || !nodes.Any(n => n.HasNoLeader);
    }

    /// <summary>Requests /readyz from all addresses concurrently, for up to one second.</summary>
    private Readiness[] Probe(IEnumerable<Uri> addresses) => Task.WhenAll(addresses.Shuffle().Select(ProbeAsync)).Result;

    private async Task<Readiness> ProbeAsync(Uri address)
    {
        using var timeout = new CancellationTokenSource(1_000);
        try
        {
            using var response = await endpoints.Http.GetAsync(new Uri(address, "readyz"), timeout.Token);
            var body = await response.Content.ReadAsStringAsync(timeout.Token);
            return new(address, response.IsSuccessStatusCode, body.Contains("no_leader"));
        }
        catch (Exception)
        {
            return new(address, IsReady: false, HasNoLeader: false); // The node is unreachable.
        }
    }

    private sealed record Readiness(Uri Address, bool IsReady, bool HasNoLeader);
}
