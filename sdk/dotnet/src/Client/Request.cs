using System.Text.RegularExpressions;

namespace Orrery;

/// <summary>A request to the HTTP API. Its path has no leading slash. Every write has a body, which may be empty.</summary>
internal sealed record Request(HttpMethod Method, string Path, TimeSpan Timeout, byte[]? Body = null, string? Id = null)
{
    private static readonly Regex WaitValue = new("(?<=[?&]wait=)[^&]*");
    private static readonly Regex RoutesWithoutIds = new("^v1/(call/|cluster/|agents/[^/]+/(call/|messages))");
    private static readonly TimeSpan MaxWait = TimeSpan.FromMinutes(10);

    public string ContentType { get; init; } = "application/json";

    /// <summary>Whether a successful response must be JSON.</summary>
    public bool ExpectsJson { get; init; } = true;

    /// <summary>Whether this is a write that the cluster applies once for each ID (http-api.md, "Idempotent requests").</summary>
    public bool SupportsId => Body is not null && !RoutesWithoutIds.IsMatch(Path);

    /// <summary>How long the node may hold its response. The query has a duration or a number of seconds.</summary>
    public TimeSpan Wait
    {
        get
        {
            var text = WaitValue.Match(Path).Value;
            var wait = Durations.Parse(text) ?? Durations.Parse(text + "s") ?? TimeSpan.Zero;
            return wait < MaxWait ? wait : MaxWait;
        }
    }

    /// <summary>Returns the request with what is left of its wait, so that a retry can respond before the deadline.</summary>
    public Request After(TimeSpan elapsed) => Wait == TimeSpan.Zero
        ? this
        : this with { Path = WaitValue.Replace(Path, Durations.Format(Wait > elapsed ? Wait - elapsed : TimeSpan.Zero)) };
}
