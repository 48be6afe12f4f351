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

        foreach (var node in Probe(advertised.Except(endpoints.Addresses)).Where(n => n.Response?.Status == 200))
        {
            yield return node.Address;
        }
    }

    /// <summary>Decides whether to leave a node that has missed a heartbeat. Leaving does not help while the cluster has no leader.</summary>
    public bool ShouldLeave(Uri current)
    {
        var nodes = Probe(endpoints.Addresses.Union(advertised));
        Uri[] ready = [.. nodes.Where(n => n.Response?.Status == 200).Select(n => n.Address)];
        preferred = [.. ready.Where(a => a != current)];
        return ready.Length > 0 || !nodes.Any(n => n.Response?.Body.Contains("no_leader") == true);
    }

    /// <summary>Requests /readyz from all addresses concurrently, for up to one second.</summary>
    private (Uri Address, BlockingHttp.Response? Response)[] Probe(IEnumerable<Uri> addresses)
    {
        var results = addresses.Shuffle().Select(a => (Address: a, Response: (BlockingHttp.Response?)null)).ToArray();
        var threads = Enumerable.Range(0, results.Length).Select(i => Threads.Start("Orrery probe", () =>
        {
            try
            {
                using var http = new BlockingHttp(endpoints, results[i].Address, timeoutMs: 1_000);
                results[i].Response = http.Get("readyz", []);
            }
            catch (Exception)
            {
                // An unreachable node is not ready.
            }
        })).ToList();

        var deadline = Lease.Now + 1_000;
        threads.ForEach(thread => thread.Join((int)Math.Max(0, deadline - Lease.Now)));
        return [.. results];
    }
}
