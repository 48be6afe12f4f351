// Runs the jobs that an Orrery agent pushes to an ASP.NET Core application.
// Copy this file into your project. It needs .NET 10 and no packages.

using System.Security.Cryptography;
using System.Text;
using System.Text.Json;
using System.Text.Json.Serialization;
using System.Threading.Channels;
using Microsoft.Extensions.DependencyInjection.Extensions;

namespace Orrery;

/// <summary>Handles one job type. Each attempt has its own handler and dependency injection scope.</summary>
public interface IJobHandler<in TPayload>
{
    /// <summary>
    /// Returns the job's result, or throws to fail the attempt. The token is cancelled when the job is
    /// cancelled, at the deadline, and five seconds after the application starts to shut down.
    /// </summary>
    Task<object?> RunAsync(TPayload payload, JobContext context, CancellationToken cancellationToken);
}

/// <summary>Fails the job without a retry.</summary>
public class PermanentJobException(string message, Exception? inner = null) : Exception(message, inner);

/// <summary>One attempt of a job, as the agent sent it.</summary>
public sealed record Job(
    long Id, string Type, string? Queue, int Attempt, [property: JsonPropertyName("max_attempts")] int MaxAttempts,
    long Fence, DateTimeOffset Deadline, DateTimeOffset? Tick, JsonElement? Payload, JsonElement? Checkpoint,
    IReadOnlyDictionary<string, string>? Metadata, IReadOnlyDictionary<string, string>? Secrets);

/// <summary>Reports on a running job. Its methods are thread-safe.</summary>
public sealed class JobContext(Job job, string idempotencyKey)
{
    internal static readonly JsonSerializerOptions Json = new(JsonSerializerDefaults.Web);
    internal static readonly AsyncLocal<JobContext?> Current = new();

    readonly Channel<string> lines = Channel.CreateBounded<string>(10_000);
    int droppedLogs;

    public Job Job => job;

    /// <summary>The webhook-id header, which is the same for every attempt of the job.</summary>
    public string IdempotencyKey => idempotencyKey;

    /// <summary>Reports progress from 0 to 100.</summary>
    public ValueTask ReportProgressAsync(double percent, string? message = null) => SendAsync(new { progress = percent, message });

    /// <summary>Sends a chunk of streaming output.</summary>
    public ValueTask WriteOutputAsync(object part) => SendAsync(new { part });

    /// <summary>Sends a value for the next attempt. A crash can lose the latest checkpoints.</summary>
    public ValueTask SaveCheckpointAsync(object checkpoint) => SendAsync(new { checkpoint });

    /// <summary>Returns the last checkpoint of an earlier attempt, or the default value.</summary>
    public T? GetCheckpoint<T>() => job.Checkpoint is { } saved ? saved.Deserialize<T>(Json) : default;

    internal static string Encode(object message) => JsonSerializer.Serialize(message, Json) + "\n";

    ValueTask SendAsync(object message) => lines.Writer.WriteAsync(Encode(message));

    // ILogger is synchronous, so it cannot wait for a slow connection.
    internal void Log(string level, string log)
    {
        if (!lines.Writer.TryWrite(Encode(new { log, level })))
            Interlocked.Increment(ref droppedLogs);
    }

    // Runs the work and streams its messages, followed by the line that it returns.
    internal async Task StreamAsync(HttpResponse response, Func<Task<string>> work)
    {
        response.ContentType = "application/x-ndjson";
        response.Headers["X-Accel-Buffering"] = "no"; // Otherwise, nginx buffers the stream.
        var interval = TimeSpan.FromSeconds(15);
        using var keepAlive = new Timer(_ => lines.Writer.TryWrite("\n"), null, interval, interval);
        var outcome = Task.Run(async () =>
        {
            Current.Value = this;
            try { return await work(); }
            finally { lines.Writer.Complete(); }
        });
        // The server discards writes after a disconnect, so this loop lasts until the handler stops.
        await foreach (var line in lines.Reader.ReadAllAsync())
            await response.WriteAsync(line);
        if (droppedLogs > 0)
            await response.WriteAsync(Encode(new { log = $"{droppedLogs} log lines were dropped", level = "warn" }));
        await response.WriteAsync(await outcome);
    }
}

public static class JobEndpoint
{
    delegate Task<object?> Runner(IServiceProvider scope, JobContext context, CancellationToken token);

    sealed record Request(bool Probe, Job Job);

    // The job may come from newer code, so it waits for a deployment without using an attempt.
    sealed class NotStartedException(string message) : Exception(message);

    /// <summary>Registers the handler of a job type. ILogger output during a job also goes to the job's log.</summary>
    public static IServiceCollection AddJobHandler<THandler, TPayload>(this IServiceCollection services, string type)
        where THandler : class, IJobHandler<TPayload>
    {
        services.TryAddEnumerable(ServiceDescriptor.Singleton<ILoggerProvider, JobLogger>());
        services.TryAddScoped<THandler>();
        return services.AddKeyedSingleton(type, new Runner((scope, context, token) =>
        {
            var payload = DecodePayload<TPayload>(context.Job);
            return scope.GetRequiredService<THandler>().RunAsync(payload, context, token);
        }));
    }

    /// <summary>Adds the route that the agent calls. The signing key is a line of the agent's --push-key-file.</summary>
    public static IEndpointConventionBuilder MapJobs(this IEndpointRouteBuilder routes, string pattern, string? signingKey)
    {
        var key = signingKey?.StartsWith("whsec_") == true ? Convert.FromBase64String(signingKey["whsec_".Length..]) : [];
        if (key.Length < 24)
            throw new ArgumentException("The key must be whsec_ followed by at least 24 bytes in base64.", nameof(signingKey));
        return routes.MapPost(pattern, http => ServeAsync(http, key)).AllowAnonymous();
    }

    static async Task ServeAsync(HttpContext http, byte[] key)
    {
        using var buffer = new MemoryStream();
        await http.Request.Body.CopyToAsync(buffer, http.RequestAborted);
        var body = buffer.ToArray();
        if (!IsSigned(http.Request.Headers, body, key))
        {
            http.Response.StatusCode = StatusCodes.Status401Unauthorized;
            return;
        }
        var request = JsonSerializer.Deserialize<Request>(body, JobContext.Json)!;
        await (request.Probe ? http.Response.WriteAsJsonAsync(new { ready = true }) : ServeJobAsync(http, request.Job));
    }

    static async Task ServeJobAsync(HttpContext http, Job job)
    {
        var services = http.RequestServices;
        // The agent disconnects at the deadline, but some proxies do not pass that on. A timer's limit is 49 days.
        var seconds = Math.Clamp((job.Deadline - DateTimeOffset.UtcNow).TotalSeconds, 0, 49 * 86_400);
        using var deadline = new CancellationTokenSource(TimeSpan.FromSeconds(seconds));
        using var stop = CancellationTokenSource.CreateLinkedTokenSource(http.RequestAborted, deadline.Token);
        // A job that reports its interruption can be retried before its deadline. A job that is killed cannot.
        using var shutdown = services.GetRequiredService<IHostApplicationLifetime>().ApplicationStopping
            .Register(() => stop.CancelAfter(TimeSpan.FromSeconds(5)));

        var context = new JobContext(job, http.Request.Headers["webhook-id"].ToString());
        await context.StreamAsync(http.Response, () => RunAsync(services, context, stop.Token, deadline.Token));
    }

    // Returns the final message. The scope is disposed first, so that a retry cannot overlap its cleanup.
    static async Task<string> RunAsync(IServiceProvider services, JobContext context, CancellationToken stop, CancellationToken deadline)
    {
        string? result = null;
        try
        {
            var run = services.GetKeyedService<Runner>(context.Job.Type)
                ?? throw new NotStartedException($"{context.Job.Type} has no handler; register one with AddJobHandler");
            await using var scope = services.CreateAsyncScope();
            result = EncodeResult(context, await run(scope.ServiceProvider, context, stop));
            return result;
        }
        catch (Exception e) when (result is not null)
        {
            // The work is done, so a failure to dispose of the scope must not repeat it.
            services.GetRequiredService<ILogger<Job>>().LogWarning(e, "Cleanup of job {JobId} failed", context.Job.Id);
            return result;
        }
        catch (NotStartedException e)
        {
            return JobContext.Encode(new { error = e.Message, kind = "handler_not_started" });
        }
        catch (OperationCanceledException) when (stop.IsCancellationRequested)
        {
            // After a disconnect, the agent receives neither message.
            return JobContext.Encode(deadline.IsCancellationRequested
                ? new { error = "the handler reached its deadline", kind = "timeout" }
                : new { error = "the application is shutting down", kind = "shutdown" });
        }
        catch (Exception e)
        {
            services.GetRequiredService<ILogger<Job>>().LogError(e, "Job {JobId} failed", context.Job.Id);
            return JobContext.Encode(new { error = e.Message, kind = e.GetType().Name, permanent = e is PermanentJobException });
        }
    }

    static TPayload DecodePayload<TPayload>(Job job)
    {
        try { return JsonSerializer.Deserialize<TPayload>(job.Payload?.GetRawText() ?? "{}", JobContext.Json)!; }
        catch (JsonException e) { throw new NotStartedException($"cannot decode the payload: {e.Message}"); }
    }

    // An error would repeat finished work. With NaN, the job completes and its result is discarded.
    static string EncodeResult(JobContext context, object? result)
    {
        try { return JobContext.Encode(new { result }); }
        catch (Exception e)
        {
            context.Log("warn", $"cannot encode the result: {e.Message}");
            return "{\"result\":NaN}\n";
        }
    }

    // Checks a Standard Webhooks signature. During a key rotation, the header has several.
    static bool IsSigned(IHeaderDictionary headers, byte[] body, byte[] key)
    {
        var now = DateTimeOffset.UtcNow.ToUnixTimeSeconds();
        if (!long.TryParse(headers["webhook-timestamp"], out var sent) || sent < now - 300 || sent > now + 300)
            return false;
        byte[] signed = [.. Encoding.UTF8.GetBytes($"{headers["webhook-id"]}.{sent}."), .. body];
        var expected = Encoding.UTF8.GetBytes($"v1,{Convert.ToBase64String(HMACSHA256.HashData(key, signed))}");
        return headers["webhook-signature"].ToString().Split(' ')
            .Any(signature => CryptographicOperations.FixedTimeEquals(expected, Encoding.UTF8.GetBytes(signature)));
    }
}

// Copies log entries to the current job. Configure its levels under Logging:Orrery:LogLevel.
[ProviderAlias("Orrery")]
sealed class JobLogger : ILoggerProvider, ILogger
{
    public ILogger CreateLogger(string categoryName) => this;
    public IDisposable? BeginScope<TState>(TState state) where TState : notnull => null;
    public bool IsEnabled(LogLevel level) => level != LogLevel.None && JobContext.Current.Value is not null;
    public void Dispose() { }

    public void Log<TState>(LogLevel level, EventId id, TState state, Exception? exception, Func<TState, Exception?, string> format)
    {
        var name = level switch
        {
            <= LogLevel.Debug => "debug",
            LogLevel.Information => "info",
            LogLevel.Warning => "warn",
            _ => "error",
        };
        JobContext.Current.Value?.Log(name, $"{format(state, exception)}\n{exception}".TrimEnd());
    }
}
