using System.Collections.Concurrent;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Hosting;

/// <summary>A web application in the tests' own process. Its agent's ID is also its only queue.</summary>
sealed class Site : IAsyncDisposable
{
    readonly WebApplication app;

    public Site(string id, Action<OrreryOptions>? configure = null)
    {
        var builder = WebApplication.CreateSlimBuilder();
        builder.WebHost.UseUrls("http://127.0.0.1:0");
        builder.Logging.ClearProviders().AddProvider(Warnings);
        builder.Services.AddOrrery(options => (options.AgentId, options.Queues) = (id, [id]));
        builder.Services.AddOrrery(configure)
            .AddHandler<Order, Order, Echo<Order>>("order")
            .AddHandler<(string, int), (string, int), Echo<(string, int)>>("tuple")
            .AddHandler<Checkout, Checkout, Echo<Checkout>>("cart")
            .AddHandler<int, Sleep>("sleep")
            .AddHandler<int, Contradict>("contradict");

        app = builder.Build();
        app.MapGet("/", () => "open");
        app.Start();
    }

    public WarningLog Warnings { get; } = new();

    public OrreryClient Client => app.Services.GetRequiredService<OrreryClient>();

    public AgentGauges Gauges => app.Services.GetRequiredService<AgentGauges>();

    public async Task<bool> IsServing()
    {
        using var http = new HttpClient(new SocketsHttpHandler { UseProxy = false });
        return await http.GetStringAsync(app.Urls.Single()) == "open" && !app.Lifetime.ApplicationStopping.IsCancellationRequested;
    }

    public async ValueTask DisposeAsync()
    {
        await app.StopAsync();
        await app.DisposeAsync();
    }

    class Echo<T> : IJobHandler<T, T>
    {
        public Task<T> HandleAsync(T payload, JobContext job, CancellationToken token) => Task.FromResult(payload);
    }

    /// <summary>Ignores its token.</summary>
    class Sleep : IJobHandler<int>
    {
        public Task HandleAsync(int seconds, JobContext job, CancellationToken token) => Task.Delay(TimeSpan.FromSeconds(seconds));
    }

    class Contradict : IJobHandler<int>
    {
        public Task HandleAsync(int seconds, JobContext job, CancellationToken token) =>
            throw new JobFailedException("failed") { Permanent = true, RetryAfter = TimeSpan.FromSeconds(seconds) };
    }
}

class Entity
{
    public int Id { get; private set; }

    public void Assign(int id) => Id = id;
}

/// <summary>A payload with every kind of member that System.Text.Json skips by default.</summary>
class Order : Entity
{
    public readonly List<int> Amounts = [];
    public (string Currency, int Cents) Price;

    public List<string> Items { get; } = [];

    public string Summary => $"{Id} {Price} {string.Join('+', Items)} {Amounts.Sum()}";
}

record Checkout(Cart[] Carts);

/// <summary>Nothing can fill its items when it is decoded.</summary>
class Cart
{
    readonly List<string> items = [];

    public IReadOnlyList<string> Items => items;
}

/// <summary>Records warnings and errors.</summary>
sealed class WarningLog : ILoggerProvider, ILogger
{
    readonly ConcurrentQueue<string> lines = [];

    /// <summary>Counts the lines that contain all of these parts.</summary>
    public int Count(params string[] parts) => lines.Count(line => parts.All(line.Contains));

    public ILogger CreateLogger(string categoryName) => this;

    public bool IsEnabled(LogLevel level) => level >= LogLevel.Warning;

    public void Log<TState>(LogLevel level, EventId id, TState state, Exception? exception, Func<TState, Exception?, string> format)
    {
        if (IsEnabled(level))
        {
            lines.Enqueue(format(state, exception));
        }
    }

    public IDisposable? BeginScope<TState>(TState state) where TState : notnull => null;

    public void Dispose() { }
}
