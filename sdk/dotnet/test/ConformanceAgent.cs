/// <summary>The agent that docs/reference/agent-conformance.md describes.</summary>
static class ConformanceAgent
{
    public static void Run()
    {
        var builder = Host.CreateEmptyApplicationBuilder(null);
        var orrery = builder.Services.AddOrrery(options => options.OnStuck = _ => System.Diagnostics.Process.GetCurrentProcess().Kill());
        orrery.AddHandler<JsonElement, JsonElement, Echo>("conformance.echo");
        foreach (var type in "fail sleep log progress snooze block hostile partial".Split(' '))
        {
            orrery.AddHandler<Payload, object?, Handler>("conformance." + type);
        }

        builder.Build().Run();
    }

    record Payload(
        string? Kind, string? Message, bool Permanent, int Ms, string? Until, string? Activity, int Lines, double Percent, string? Use, string? Value);

    class Echo : IJobHandler<JsonElement, JsonElement>
    {
        public Task<JsonElement> HandleAsync(JsonElement payload, JobContext job, CancellationToken token) => Task.FromResult(payload);
    }

    class Handler(ILogger<Handler> logger) : IJobHandler<Payload, object?>
    {
        public async Task<object?> HandleAsync(Payload p, JobContext job, CancellationToken token)
        {
            switch (job.Type["conformance.".Length..])
            {
                case "fail":
                    throw new JobFailedException(p.Message ?? "") { Kind = p.Kind, Permanent = p.Permanent };
                case "snooze":
                    throw new JobSnoozedException(TimeSpan.FromMilliseconds(p.Ms));
                case "hostile":
                    return UseHostileValue(p.Use, HostileValue(p.Value), job);
                case "partial":
                    token.WaitHandle.WaitOne();
                    return "partial";
                case "progress":
                    job.ReportProgress(p.Percent);
                    break;
                case "log":
                    Enumerable.Range(1, p.Lines).ToList().ForEach(line => logger.LogInformation("line {Line}", line));
                    break;
                case "block":
                    for (; !File.Exists(p.Until); Thread.Sleep(20))
                    {
                        File.AppendAllText(p.Activity!, ".");
                    }

                    break;
            }

            await Task.Delay(p.Ms, token);
            while (p.Until is not null && !File.Exists(p.Until))
            {
                await Task.Delay(10, token);
            }

            return null;
        }
    }

    static object? HostileValue(string? name)
    {
        var cyclic = new object[1];
        cyclic[0] = cyclic;
        return name switch
        {
            "huge" => new string('x', 2_200_000),
            "control_characters" => new string('\u0001', 400_000),
            "invalid_text" => "a\ud800b",
            "deep" => Enumerable.Range(0, 20_000).Aggregate(new object(), (inner, _) => new[] { inner }),
            "cyclic" => cyclic,
            "nan" => double.NaN,
            "infinity" => double.PositiveInfinity,
            "fraction" => 1.5,
            "huge_number" => 1e30,
            "negative_number" => -1e30,
            "null" => null,
            "unsupported" => typeof(int),
            "cancelling" => new OperationCanceledException(),
            _ => new ThrowingException(),
        };
    }

    static object? UseHostileValue(string? use, object? value, JobContext job)
    {
        var text = (value as string)!;
        var number = value as double? ?? 0;
        var delay = new TimeSpan((long)number);
        switch (use)
        {
            case "result":
                return value;
            case "error" or "exception":
                throw value as Exception ?? new InvalidOperationException(text);
            case "error_fields":
                throw new JobFailedException("failed") { Kind = text };
            case "retry_delay":
                throw new JobFailedException("failed") { RetryAfter = delay };
            case "snooze_delay":
                throw new JobSnoozedException(delay);
            default:
                job.Log(text, (LogLevel)(int)number);
                job.ReportProgress(number, text);
                return null;
        }
    }

    class ThrowingException : Exception
    {
        public override string Message => throw new InvalidOperationException("This message cannot be read.");
    }
}
