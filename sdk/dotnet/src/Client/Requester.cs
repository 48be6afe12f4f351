using System.Net;

namespace Orrery;

/// <summary>A request to the HTTP API. Only writes have a body. Wait is how long the node may hold its response.</summary>
internal sealed record Request(HttpMethod Method, string Path, TimeSpan Timeout, byte[]? Body = null, string? Id = null, TimeSpan Wait = default);

/// <summary>Sends requests with a deadline, a request ID and failover (connections.md, "Retries" and "Errors").</summary>
internal sealed class Requester(Endpoints endpoints)
{
    // The index of the address that responded last. Later requests start there, and so avoid a silent node.
    private volatile int preferred;

    public async Task<byte[]> SendAsync(Request request, CancellationToken cancellationToken)
    {
        // Every try has the same ID, so the cluster applies the write once.
        var id = request.Id ?? Guid.NewGuid().ToString();
        using var deadline = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        deadline.CancelAfter(request.Timeout + request.Wait);

        var tryTimeout = request.Timeout / 4;
        var mayHaveArrived = false;
        Exception? failure = null;
        for (int first = preferred, tries = 0; !deadline.IsCancellationRequested; tries++)
        {
            var index = (first + tries) % endpoints.Addresses.Length;
            var isEndOfRound = (tries + 1) % endpoints.Addresses.Length == 0;
            var pause = TimeSpan.FromMilliseconds(isEndOfRound ? Random.Shared.Next(50, 500) : 0);
            var content = request.Body is null ? null : new TrackedContent(request.Body);
            using var message = Build(request, endpoints.Addresses[index], id, content);
            using var thisTry = CancellationTokenSource.CreateLinkedTokenSource(deadline.Token);
            thisTry.CancelAfter(tryTimeout + request.Wait);

            try
            {
                using var response = await endpoints.Http.SendAsync(message, thisTry.Token).ConfigureAwait(false);
                var body = await response.Content.ReadAsByteArrayAsync(thisTry.Token).ConfigureAwait(false);
                if (response.IsSuccessStatusCode && response.Content.Headers.ContentType?.MediaType == "application/json")
                {
                    preferred = index;
                    return body;
                }

                var error = ParseError(response, body);
                var isFromNode = error.Code != "proxy_error";
                failure = error;
                if (isFromNode && error.Status is >= 400 and < 500 and not (401 or 403 or 429))
                {
                    throw error; // This is definite, because the node would have replayed the result of a lost try.
                }

                var recordedNothing = error.Status is >= 300 and < 500 || (isFromNode && error.Status == 503 && error.Code != "outcome_unknown");
                mayHaveArrived |= content is not null && !recordedNothing;
                if (error.Status is not (429 or 502 or 503 or 504))
                {
                    break;
                }

                pause = error.Status == 429 ? response.Headers.RetryAfter?.Delta ?? TimeSpan.FromSeconds(1) : pause;
            }
            catch (Exception e) when (e is HttpRequestException or OperationCanceledException)
            {
                mayHaveArrived |= content?.WasSent == true;
                failure = deadline.IsCancellationRequested ? failure ?? e : e;

                // The node may be slow instead of dead, so the next try gets longer.
                tryTimeout *= e is OperationCanceledException ? 2 : 1;
            }

            await Task.Delay(pause, deadline.Token).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }

        cancellationToken.ThrowIfCancellationRequested();
        var cause = failure is null or OperationCanceledException ? "No response arrived in time." : failure.GetBaseException().Message;
        throw mayHaveArrived
            ? new OrreryException("outcome_unknown", $"Request {id} may or may not have been applied. {cause}", failure) { RequestId = id }
            : failure as OrreryException ?? new("unreachable", $"Cannot reach Orrery at {string.Join(", ", endpoints.Addresses.AsEnumerable())}. {cause}", failure);
    }

    private HttpRequestMessage Build(Request request, Uri address, string id, HttpContent? content)
    {
        var message = new HttpRequestMessage(request.Method, new Uri(address, request.Path)) { Content = content };
        foreach (var (name, value) in endpoints.Headers())
        {
            message.Headers.Add(name, value);
        }

        if (content is not null)
        {
            content.Headers.ContentType = new("application/json");
            message.Headers.Add("Orrery-Request-Id", id);
        }

        return message;
    }

    private static OrreryException ParseError(HttpResponseMessage response, byte[] body)
    {
        var status = (int)response.StatusCode;
        try
        {
            if (response.Content.Headers.ContentType?.MediaType == "application/problem+json"
                && JsonSerializer.Deserialize<Problem>(body, JsonSerializerOptions.Web) is { Code: { } code } problem)
            {
                return new(code, problem.Hint is null ? $"{problem.Detail}" : $"{problem.Detail} ({problem.Hint})") { Status = status };
            }
        }
        catch (JsonException)
        {
            // A node's errors are always valid JSON.
        }

        return new("proxy_error", $"A server that is not a node returned {status}. Its Server header is \"{response.Headers.Server}\".") { Status = status };
    }

    private sealed record Problem(string? Code, string? Detail, string? Hint);

    /// <summary>
    /// Records whether a body may have left this process. The exception does not show that, because
    /// HttpClient can repeat a request on a new connection and report only that the second one was refused.
    /// </summary>
    private sealed class TrackedContent(byte[] body) : ByteArrayContent(body)
    {
        public bool WasSent { get; private set; }

        protected override Task SerializeToStreamAsync(Stream stream, TransportContext? context)
        {
            WasSent = true;
            return base.SerializeToStreamAsync(stream, context);
        }
    }
}
