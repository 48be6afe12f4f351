/// <summary>What a test job does. It appends its ID to the file Starts, and then runs until the file Until exists.</summary>
record Work(string? Starts = null, string? Until = null, bool BlockPool = false, int LogLines = 0);

record Outcome(int AttemptNumber, Guid ScopeId);

/// <summary>The worker process of the cluster tests.</summary>
static class Worker
{
    public static void Run(string[] settings)
    {
        var builder = Host.CreateApplicationBuilder(settings);
        builder.Logging.AddFilter<Microsoft.Extensions.Logging.Console.ConsoleLoggerProvider>("Worker", LogLevel.None);
        builder.Services.ConfigureHttpJsonOptions(json => json.SerializerOptions.PropertyNamingPolicy = JsonNamingPolicy.KebabCaseLower);
        builder.Services.AddScoped<Scoped>().AddOrrery().AddHandler<Work, Outcome, Handler>("work");

        var host = builder.Build();
        host.Services.GetRequiredService<AgentGauges>().Set("answer", 42);
        host.Run();
    }

    class Scoped
    {
        public Guid Id { get; } = Guid.NewGuid();
    }

    class Handler(Scoped scoped, ILogger<Handler> logger) : IJobHandler<Work, Outcome>
    {
        static readonly Lock FileLock = new();

        public async Task<Outcome> HandleAsync(Work work, JobContext job, CancellationToken token)
        {
            if (work.Starts is not null)
            {
                lock (FileLock)
                {
                    File.AppendAllText(work.Starts, $"{job.Id}\n");
                }
            }

            for (var line = 1; line <= work.LogLines; line++)
            {
                logger.LogInformation("line {Line} {Padding}", line, new string('x', 100));
            }

            if (work.BlockPool)
            {
                await Task.Yield();
            }

            while (work.Until is not null && !File.Exists(work.Until) && !token.WaitHandle.WaitOne(200))
            {
            }

            token.ThrowIfCancellationRequested();
            return new Outcome(job.Attempt, scoped.Id);
        }
    }
}
