using System.Text.Json.Serialization;

namespace Orrery;

/// <summary>The options of a job, as in <c>POST /v1/jobs</c>. An omitted option has the default of the job's type.</summary>
public sealed record JobOptions
{
    /// <summary>The queue. The default is <c>default</c>.</summary>
    public string? Queue { get; init; }

    /// <summary>From 0 to 9. Higher priorities run first, and the default is 4.</summary>
    public int? Priority { get; init; }

    /// <summary>How long from now until the job may run.</summary>
    public TimeSpan? Delay { get; init; }

    /// <summary>The earliest time at which the job may run. Use it instead of <see cref="Delay"/>.</summary>
    public DateTimeOffset? RunAt { get; init; }

    /// <summary>The job expires if it has not started within this time.</summary>
    public TimeSpan? ExpiresIn { get; init; }

    /// <summary>The time limit of each attempt. By default, there is none.</summary>
    public TimeSpan? Timeout { get; init; }

    /// <summary>From 1 to 100, including the first attempt. The default is 5, or 20 with an ordering key.</summary>
    public int? MaxAttempts { get; init; }

    /// <summary>The backoff between attempts.</summary>
    public RetryPolicy? Retry { get; init; }

    /// <summary>Repeating a submission with the same key returns the original job, for as long as that job is retained.</summary>
    public string? IdempotencyKey { get; init; }

    /// <summary>If an unfinished job has the same type and payload, returns that job instead of creating one.</summary>
    [JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingDefault)]
    public bool Unique { get; init; }

    /// <summary>Limits on how many jobs with the same key run at the same time.</summary>
    public IReadOnlyList<ConcurrencyLimit>? Concurrency { get; init; }

    /// <summary>Jobs with the same key run one at a time, in the order in which the cluster accepted them.</summary>
    public string? OrderingKey { get; init; }

    /// <summary>The IDs of the jobs that must complete first.</summary>
    public IReadOnlyList<long>? DependsOn { get; init; }

    /// <summary>A selector for the agents that may run the job, such as <c>zone=a</c>.</summary>
    public string? Requires { get; init; }

    /// <summary>
    /// How to choose among the eligible agents: <c>least_loaded</c> (the default), <c>round_robin</c>, <c>pack</c>,
    /// <c>lowest GAUGE</c>, <c>highest GAUGE</c>, <c>spread LABEL</c> or <c>sticky KEY</c>.
    /// </summary>
    public string? Placement { get; init; }

    /// <summary>Tags for finding the job.</summary>
    public IReadOnlyList<string>? Tags { get; init; }

    /// <summary>Up to 64 pairs for finding the job. The handler also receives them.</summary>
    public IReadOnlyDictionary<string, string>? Metadata { get; init; }

    /// <summary>To repeat an enqueue whose outcome is unknown, pass its <see cref="OrreryException.RequestId"/> within ten minutes.</summary>
    [JsonIgnore]
    public string? RequestId { get; init; }
}

/// <summary>Exponential backoff.</summary>
/// <param name="Initial">The first delay. The default is one second.</param>
/// <param name="Max">The longest delay. The default is ten minutes.</param>
/// <param name="Multiplier">The growth factor. The default is 2.</param>
public sealed record RetryPolicy(TimeSpan? Initial = null, TimeSpan? Max = null, double? Multiplier = null);

/// <summary>At most <paramref name="Limit"/> jobs with this <paramref name="Key"/> run at the same time.</summary>
public sealed record ConcurrencyLimit(string Key, int Limit);

/// <summary>The options of a schedule, as in <c>PUT /v1/schedules/{name}</c>.</summary>
public sealed record ScheduleOptions
{
    /// <summary>An IANA time zone, such as <c>Europe/Paris</c>. The default is UTC.</summary>
    [JsonPropertyName("timezone")]
    public string? TimeZone { get; init; }

    /// <summary>What a tick does while an earlier job is unfinished: <c>allow</c> (the default), <c>skip</c>, <c>queue_one</c> or <c>cancel_running</c>.</summary>
    public string? Overlap { get; init; }

    /// <summary>Which missed ticks run late: <c>last</c>, <c>all</c> or <c>none</c>.</summary>
    public string? CatchUp { get; init; }

    /// <summary>The options of each job.</summary>
    [JsonIgnore]
    public JobOptions? Job { get; init; }
}
