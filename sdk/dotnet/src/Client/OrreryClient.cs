using System.Text;
using System.Text.Json.Nodes;
using System.Text.Json.Serialization;

namespace Orrery;

/// <summary>
/// Submits and manages jobs. It is a singleton and safe for concurrent use. Each request tries all addresses
/// until its deadline and is applied at most once. A failed request throws <see cref="OrreryException"/>.
/// </summary>
public class OrreryClient
{
    private static readonly JsonSerializerOptions ApiJson = new()
    {
        PropertyNamingPolicy = JsonNamingPolicy.SnakeCaseLower,
        DefaultIgnoreCondition = JsonIgnoreCondition.WhenWritingNull,
        Converters = { new DurationConverter() },
        Encoder = System.Text.Encodings.Web.JavaScriptEncoder.UnsafeRelaxedJsonEscaping, // Escapes count toward a payload's limit.
        MaxDepth = 128,
    };

    private readonly Requester? requester;
    private readonly OrreryOptions settings = new();
    private readonly JsonSerializerOptions json = PayloadJson.Default;

    /// <summary>Creates a substitute for tests. Override the methods that your code calls; the others throw.</summary>
    protected OrreryClient() { }

    internal OrreryClient(Endpoints endpoints, OrreryOptions settings, JsonSerializerOptions json)
    {
        requester = new(endpoints);
        this.settings = settings;
        this.json = json;
    }

    private Requester Requester => requester ?? throw new NotSupportedException($"{GetType().Name} has no cluster; override the method that was called.");

    /// <summary>Submits a job, and returns when the cluster has stored it. The payload can be up to 1 MiB of JSON.</summary>
    public virtual async Task<JobInfo> EnqueueAsync<TPayload>(string type, TPayload payload, JobOptions? options = null, CancellationToken cancellationToken = default)
    {
        var body = Encode(Submission(type, payload, options));
        var timeout = settings.EnqueueTimeout ?? TimeSpan.FromSeconds(5 + body.Length / (256 << 10));
        var response = await Requester.SendAsync(new(HttpMethod.Post, "v1/jobs", timeout, body, options?.RequestId), cancellationToken).ConfigureAwait(false);
        return DecodeJob(response) with { Deduplicated = response.Status == 200 }; // A new job has the status 201.
    }

    /// <summary>Returns a job's current state.</summary>
    public virtual Task<JobInfo> GetAsync(long id, CancellationToken cancellationToken = default) =>
        JobRequest(new(HttpMethod.Get, $"v1/jobs/{id}", settings.RequestTimeout), cancellationToken);

    /// <summary>Waits until a job has finished, successfully or not. To limit the wait, cancel the token.</summary>
    public virtual async Task<JobInfo> WaitAsync(long id, CancellationToken cancellationToken = default)
    {
        // Short polls survive a proxy's idle timeout (connections.md, "Idle timeouts").
        var poll = new Request(HttpMethod.Get, $"v1/jobs/{id}?wait=10s", settings.RequestTimeout);
        while (true)
        {
            if (await JobRequest(poll, cancellationToken).ConfigureAwait(false) is { IsFinished: true } job)
            {
                return job;
            }
        }
    }

    /// <summary>Cancels a job. A running job stays running until its handler has stopped.</summary>
    public virtual Task<JobInfo> CancelAsync(long id, string? reason = null, CancellationToken cancellationToken = default) =>
        JobRequest(new(HttpMethod.Post, $"v1/jobs/{id}/cancel", settings.RequestTimeout, Encode(new { Reason = reason })), cancellationToken);

    /// <summary>
    /// Creates or replaces a schedule, so every instance of an application can call it at startup. The expression
    /// is a cron expression with five or six fields, a macro such as <c>@daily</c>, or an interval such as <c>@every 90s</c>.
    /// </summary>
    public virtual async Task PutScheduleAsync<TPayload>(
        string name, string expression, string type, TPayload payload, ScheduleOptions? options = null, CancellationToken cancellationToken = default)
    {
        if (options?.Job?.RequestId is not null)
        {
            throw new ArgumentException("RequestId does not apply to a schedule's jobs; remove it. Saving a schedule again is safe.", nameof(options));
        }

        var schedule = JsonSerializer.SerializeToNode(options ?? new(), ApiJson)!;
        schedule["expressions"] = new JsonArray(expression);
        schedule["template"] = Submission(type, payload, options?.Job);

        var request = new Request(HttpMethod.Put, "v1/schedules/" + Uri.EscapeDataString(name), settings.RequestTimeout, Encode(schedule));
        await Requester.SendAsync(request, cancellationToken).ConfigureAwait(false);
    }

    /// <summary>
    /// Sends any request of the HTTP API with the client's token, TLS settings and failover, and reads the whole response.
    /// Calls, agent messages and cluster operations have no request IDs, so they are not retried once a node may have received them.
    /// </summary>
    /// <param name="method">The HTTP method.</param>
    /// <param name="path">The path and query, such as <c>/v1/runs/7?wait=30s</c>. A <c>wait</c> extends the deadline.</param>
    /// <param name="body">
    /// A string of JSON or YAML, a byte array or an <see cref="HttpContent"/> is sent unchanged. Any other object is
    /// encoded like a payload, so spell the API's fields as the API does: <c>new { idempotency_key = "a", input }</c>.
    /// </param>
    /// <param name="requestId">To repeat a write whose outcome is unknown, pass its <see cref="OrreryException.RequestId"/> within ten minutes.</param>
    /// <param name="cancellationToken">Stops waiting for the response.</param>
    public virtual async Task<ApiResponse> SendAsync(
        HttpMethod method, string path, object? body = null, string? requestId = null, CancellationToken cancellationToken = default)
    {
        var request = new Request(method, path.TrimStart('/'), settings.RequestTimeout, Id: requestId) { ExpectsJson = false };
        if (method != HttpMethod.Get && method != HttpMethod.Head)
        {
            var (bytes, contentType) = await EncodeBody(body, cancellationToken).ConfigureAwait(false);
            request = request with { Body = bytes, ContentType = contentType ?? request.ContentType };
        }
        else if (body is not null)
        {
            throw new ArgumentException($"A {method} request has no body; put its parameters in the path's query.", nameof(body));
        }

        if (requestId is not null && !request.SupportsId)
        {
            throw new ArgumentException($"{method} {path} does not support a request ID; remove it.", nameof(requestId));
        }

        return await Requester.SendAsync(request, cancellationToken).ConfigureAwait(false);
    }

    private async Task<(byte[] Bytes, string? ContentType)> EncodeBody(object? body, CancellationToken cancellationToken) => body switch
    {
        null => ([], null),
        string text => (Encoding.UTF8.GetBytes(text), IsJson(text) ? null : "application/yaml"),
        byte[] bytes => (bytes, "application/octet-stream"),
        HttpContent content => (await content.ReadAsByteArrayAsync(cancellationToken).ConfigureAwait(false), content.Headers.ContentType?.ToString()),
        _ => (JsonSerializer.SerializeToUtf8Bytes(body, json), null),
    };

    private static bool IsJson(string text)
    {
        try
        {
            JsonDocument.Parse(text, new() { MaxDepth = ApiJson.MaxDepth }).Dispose();
            return true;
        }
        catch (JsonException)
        {
            return false;
        }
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

    private async Task<JobInfo> JobRequest(Request request, CancellationToken cancellationToken) =>
        DecodeJob(await Requester.SendAsync(request, cancellationToken).ConfigureAwait(false));

    private JobInfo DecodeJob(ApiResponse response) =>
        JsonSerializer.Deserialize<JobInfo>(response.Body, ApiJson) is { Id: > 0 } job
            ? job with { Json = json }
            : throw new OrreryException("proxy_error", "The response is not a job; check that the address belongs to an Orrery node.");

    private sealed class DurationConverter : JsonConverter<TimeSpan>
    {
        public override TimeSpan Read(ref Utf8JsonReader reader, Type type, JsonSerializerOptions options) => throw new NotSupportedException();

        public override void Write(Utf8JsonWriter writer, TimeSpan value, JsonSerializerOptions options) =>
            writer.WriteStringValue(Durations.Format(value));
    }
}
