using System.Text.Json.Serialization;

namespace Orrery;

/// <summary>A job's state at the time of a request.</summary>
/// <param name="Id">The job's ID.</param>
/// <param name="Type">The job's type.</param>
/// <param name="Queue">The job's queue.</param>
/// <param name="State">One of scheduled, pending, dispatched, running, completed, failed, timed_out, cancelled and expired.</param>
/// <param name="Progress">The latest progress that the handler reported.</param>
/// <param name="Error">Why the job or its last attempt did not succeed.</param>
/// <param name="Warning">A problem that did not affect the outcome, such as a discarded result.</param>
public sealed record JobInfo(
    long Id, string Type, string Queue, string State, JobProgress? Progress = null, JobError? Error = null, string? Warning = null)
{
    /// <summary>Whether the job has reached a final state, successfully or not.</summary>
    public bool IsFinished => State is "completed" or "failed" or "timed_out" or "cancelled" or "expired";

    /// <summary>Whether the enqueue that returned this job matched an existing job instead of creating one.</summary>
    [JsonIgnore]
    public bool Deduplicated { get; init; }

    [JsonInclude]
    internal JsonElement? Result { get; init; }

    [JsonInclude]
    internal bool ResultDiscarded { get; init; }

    [JsonInclude]
    internal bool Trimmed { get; init; }

    internal JsonSerializerOptions Json { get; init; } = PayloadJson.Default;

    /// <summary>Returns a copy with this result, for a test's substitute client to return.</summary>
    public JobInfo WithResult<T>(T result) => this with { Result = JsonSerializer.SerializeToElement(result, Json) };

    /// <summary>Decodes the handler's return value.</summary>
    /// <exception cref="OrreryException">The job has not completed (<c>not_completed</c>), or its result is gone (<c>result_discarded</c>).</exception>
    /// <exception cref="JsonException">The result does not fit the type, or one of its collections would arrive empty.</exception>
    public T? GetResult<T>() => this switch
    {
        { State: not "completed" } => throw new OrreryException("not_completed", $"Job {Id} has no result, because its state is {State}. {Error?.Message}"),
        { ResultDiscarded: true } or { Trimmed: true } => throw new OrreryException("result_discarded", $"The result of job {Id} is not stored. {Warning}"),
        { Result: { } result } => (T?)PayloadJson.Deserialize(result, typeof(T), Json),
        _ => default,
    };
}

/// <summary>A handler's progress, from 0 to 100 percent.</summary>
public sealed record JobProgress(double Percent, string? Message);

/// <summary>A job's failure. For an exception, the kind is its class name.</summary>
public sealed record JobError(string? Kind, string? Message);

/// <summary>A request failed.</summary>
public sealed class OrreryException(string code, string message, Exception? innerException = null) : Exception(message, innerException)
{
    /// <summary>
    /// The HTTP API's error code, or one of these: <c>unreachable</c> if nothing was recorded, <c>outcome_unknown</c>
    /// if a write may have been applied, or <c>proxy_error</c> if the response did not come from a node.
    /// </summary>
    public string Code { get; } = code;

    /// <summary>The HTTP status of a rejection.</summary>
    public int? Status { get; init; }

    /// <summary>The ID of a write whose outcome is unknown.</summary>
    public string? RequestId { get; init; }
}
