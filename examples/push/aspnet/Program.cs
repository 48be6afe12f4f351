using System.Security.Cryptography;
using System.Text;
using System.Text.Json;

var builder = WebApplication.CreateBuilder(args);
builder.Logging.AddFilter("Microsoft.AspNetCore", LogLevel.Warning);
var app = builder.Build();

var secret = app.Configuration["PUSH_KEY"] ?? throw new InvalidOperationException("PUSH_KEY is not set");
var key = Convert.FromBase64String(secret["whsec_".Length..]);
var orrery = new HttpClient { BaseAddress = new(app.Configuration["ORRERY_ADDR"] ?? "http://127.0.0.1:7700") };
var json = new JsonSerializerOptions(JsonSerializerDefaults.Web);

// Your users call this route. It enqueues a job.
app.MapPost("/reports", async (Report report) =>
{
    using var response = await orrery.PostAsJsonAsync("/v1/jobs", new { type = "report.build", payload = report });
    var job = await response.EnsureSuccessStatusCode().Content.ReadFromJsonAsync<Job>();
    return Results.Accepted(value: new { job!.Id });
});

// The agent calls this route. It runs the job.
app.MapPost("/jobs", async (HttpRequest request, CancellationToken aborted) =>
{
    var body = await new StreamReader(request.Body).ReadToEndAsync(aborted);
    if (!IsSigned(request.Headers, body))
        return Results.Unauthorized();

    var report = JsonSerializer.Deserialize<Message>(body, json)!.Job.Payload;
    if (report.Pages is < 0 or > 100)
        return Results.Ok(new { error = "pages must be from 0 to 100", permanent = true });

    await Task.Delay(10 * report.Pages, aborted); // Do the real work here.
    return Results.Ok(new { result = new { file = $"{report.Title}.pdf" } });
});

app.Run();

// Checks a Standard Webhooks signature. During a key rotation, the header has several.
bool IsSigned(IHeaderDictionary headers, string body)
{
    var now = DateTimeOffset.UtcNow.ToUnixTimeSeconds();
    if (!long.TryParse(headers["webhook-timestamp"], out var sent) || sent < now - 300 || sent > now + 300)
        return false;
    var mac = HMACSHA256.HashData(key, Encoding.UTF8.GetBytes($"{headers["webhook-id"]}.{sent}.{body}"));
    var expected = Encoding.UTF8.GetBytes($"v1,{Convert.ToBase64String(mac)}");
    return headers["webhook-signature"].ToString().Split(' ')
        .Any(signature => CryptographicOperations.FixedTimeEquals(expected, Encoding.UTF8.GetBytes(signature)));
}

record Report(string Title, int Pages);
record Job(long Id, Report Payload);
record Message(Job Job);
