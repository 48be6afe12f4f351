namespace Orrery;

/// <summary>
/// Converts what a handler did to a result. Every value is checked or truncated here, because one malformed
/// frame is fatal to the whole agent (agent-protocol.md, "Results" and "Invalid values").
/// </summary>
internal static class Results
{
    private const int MaxResultBytes = 1 << 20;

    public static Result Completed(object? value, Type type, JsonSerializerOptions json)
    {
        try
        {
            var encoded = JsonSerializer.SerializeToUtf8Bytes(value, type, json);
            if (encoded.Length > MaxResultBytes)
            {
                throw new JsonException($"It has {encoded.Length} bytes, and the limit is {MaxResultBytes}.");
            }

            // The application's options may allow more than the protocol's 64 levels, which is the default here.
            JsonDocument.Parse(encoded).Dispose();
            return new("completed") { Value = value is null ? null : new(encoded) };
        }
        catch (Exception e)
        {
            // The work is done, so a failure would only repeat it.
            return new("completed") { ResultDiscarded = true, Warning = Wire.Truncate("The result was discarded. " + Describe(e).Message, 170) };
        }
    }

    /// <summary>The base kind makes the cluster snooze the job, so that an agent with newer code can take it. Lost items are permanent.</summary>
    public static Result BadPayload(Exception e) => new("failed")
    {
        Error = Describe(e) with { Kind = "bad_payload", BaseKinds = ["handler_not_started"], Stack = null, Permanent = e is LostItemsException },
    };

    /// <summary>Once the token is cancelled, its reason determines the outcome, whatever the handler throws.</summary>
    public static Result? FromException(Exception e, StopReason reason) => (reason, e) switch
    {
        (StopReason.Cancelled, _) => new("cancelled") { Error = new("cancelled", "The job was cancelled.") },
        (StopReason.Timeout, _) => new("timed_out") { Error = new("timeout", "The attempt exceeded its timeout.") { Stack = Describe(e).Stack } },
        (not StopReason.None, _) => null,
        (_, JobSnoozedException snooze) => new("snoozed") { SnoozeMs = Milliseconds(snooze.Delay), Error = new("snoozed", Describe(e).Message) },
        _ => new("failed") { Error = Describe(e) },
    };

    private static ResultError Describe(Exception e)
    {
        var failure = e as JobFailedException;
        var status = (int?)(e as HttpRequestException)?.StatusCode;
        var error = new ResultError(Wire.Truncate(failure?.Kind ?? e.GetType().Name, 100), "The exception has no readable message.")
        {
            BaseKinds = [.. BaseClasses(e.GetType()).Take(16)],
            Permanent = failure?.Permanent ?? false,
            RetryAfterMs = failure?.RetryAfter is { } delay ? Milliseconds(delay) : 0,
            HttpStatus = status is >= 100 and <= 599 ? status : null,
        };

        try
        {
            return error with { Message = Wire.Truncate(e.Message, 8 << 10), Stack = Wire.Truncate(e.ToString(), 32 << 10) };
        }
        catch (Exception)
        {
            return error; // Message and ToString are the application's code.
        }
    }

    private static IEnumerable<string> BaseClasses(Type type) =>
        type.BaseType is { } parent && parent != typeof(object) ? BaseClasses(parent).Prepend(Wire.Truncate(parent.Name, 100)) : [];

    // The protocol treats zero as no value.
    private static long Milliseconds(TimeSpan delay) => Math.Max(1, (long)delay.TotalMilliseconds);
}
