using System.Text.Json.Nodes;
using System.Text.Json.Serialization;

namespace Orrery;

/// <summary>
/// Submits and manages jobs. It is a singleton and safe for concurrent use. Each request tries all addresses
/// until its deadline and is applied at most once. A failed request throws <see cref="OrreryException"/>.
/// </summary>
public sealed class OrreryClient
{
    private static readonly JsonSerializerOptions ApiJson = new()
    {
        PropertyNamingPolicy = JsonNamingPolicy.SnakeCaseLower,
        DefaultIgnoreCondition = JsonIgnoreCondition.WhenWritingNull,
        Converters = { new DurationConverter() },
        Encoder = System.Text.Encodings.Web.JavaScriptEncoder.UnsafeRelaxedJsonEscaping, // Escapes count toward a payload's limit.
        MaxDepth = 128,
    };

    private readonly Requester requester;
    private readonly OrreryOptions settings;
    private readonly JsonSerializerOptions json;

    internal OrreryClient(Endpoints endpoints, OrreryOptions settings, JsonSerializerOptions json)
    {
        requester = new(endpoints);
        this.settings = settings;
        this.json = json;
    }

    /// <summary>Submits a job, and returns when the cluster has stored it. The payload can be up to 1 MiB of JSON.</summary>
    public async Task<JobInfo> EnqueueAsync<TPayload>(string type, TPayload payload, JobOptions? options = null, CancellationToken cancellationToken = default)
    {
        var body = Encode(Submission(type, payload, options));
        var timeout = settings.EnqueueTimeout ?? TimeSpan.FromSeconds(5 + body.Length / (256 << 10));
        return await JobRequest(new(HttpMethod.Post, "v1/jobs", timeout, body, options?.RequestId), cancellationToken).ConfigureAwait(false);
    }

    /// <summary>Returns a job's current state.</summary>
    public Task<JobInfo> GetAsync(long id, CancellationToken cancellationToken = default) =>
        JobRequest(new(HttpMethod.Get, $"v1/jobs/{id}", settings.RequestTimeout), cancellationToken);

    /// <summary>Waits until a job has finished, successfully or not. To limit the wait, cancel the token.</summary>
    public async Task<JobInfo> WaitAsync(long id, CancellationToken cancellationToken = default)
    {
        // Short polls survive a proxy's idle timeout (connections.md, "Idle timeouts").
        var poll = new Request(HttpMethod.Get, $"v1/jobs/{id}?wait=10s", settings.RequestTimeout, Wait: TimeSpan.FromSeconds(10));
        while (true)
        {
            if (await JobRequest(poll, cancellationToken).ConfigureAwait(false) is { IsFinished: true } job)
            {
                return job;
            }
        }
    }

    /// <summary>Cancels a job. A running job stays running until its handler has stopped.</summary>
    public Task<JobInfo> CancelAsync(long id, string? reason = null, CancellationToken cancellationToken = default) =>
        JobRequest(new(HttpMethod.Post, $"v1/jobs/{id}/cancel", settings.RequestTimeout, Encode(new { Reason = reason })), cancellationToken);

    /// <summary>
    /// Creates or replaces a schedule, so every instance of an application can call it at startup. The expression
    /// is a cron expression with five or six fields, a macro such as <c>@daily</c>, or an interval such as <c>@every 90s</c>.
    /// </summary>
    public async Task PutScheduleAsync<TPayload>(
        string name, string expression, string type, TPayload payload, ScheduleOptions? options = null, CancellationToken cancellationToken = default)
    {
        var schedule = JsonSerializer.SerializeToNode(options ?? new(), ApiJson)!;
        schedule["expressions"] = new JsonArray(expression);
        schedule["template"] = Submission(type, payload, options?.Job);

        var request = new Request(HttpMethod.Put, "v1/schedules/" + Uri.EscapeDataString(name), settings.RequestTimeout, Encode(schedule));
        await requester.SendAsync(request, cancellationToken).ConfigureAwait(false);
    }

    private static byte[] Encode(object body) => JsonSerializer.SerializeToUtf8Bytes(body, ApiJson);

    private JsonNode Submission<TPayload>(string type, TPayload payload, JobOptions? options)
    {
        var submission = JsonSerializer.SerializeToNode(options ?? new(), ApiJson)!;
        submission["type"] = type;

        // Like ASP.NET Core, use the runtime type, so that a payload held in an interface keeps its properties.
        var isPolymorphic = json.GetTypeInfo(typeof(TPayload)).PolymorphismOptions is not null;
        submission["payload"] = JsonSerializer.SerializeToNode(payload, isPolymorphic ? typeof(TPayload) : payload?.GetType() ?? typeof(TPayload), json);
        return submission;
    }

    private async Task<JobInfo> JobRequest(Request request, CancellationToken cancellationToken)
    {
        var body = await requester.SendAsync(request, cancellationToken).ConfigureAwait(false);
        return JsonSerializer.Deserialize<JobInfo>(body, ApiJson) is { Id: > 0 } job
            ? job with { Json = json }
            : throw new OrreryException("proxy_error", "The response is not a job; check that the address belongs to an Orrery node.");
    }

    private sealed class DurationConverter : JsonConverter<TimeSpan>
    {
        public override TimeSpan Read(ref Utf8JsonReader reader, Type type, JsonSerializerOptions options) => throw new NotSupportedException();

        public override void Write(Utf8JsonWriter writer, TimeSpan value, JsonSerializerOptions options) =>
            writer.WriteStringValue(FormattableString.Invariant($"{(long)Math.Ceiling(value.TotalMilliseconds)}ms"));
    }
}
