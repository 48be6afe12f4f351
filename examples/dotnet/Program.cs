// A worker that also enqueues an immediate, a delayed and a recurring job. Start `orrery dev`, and then `dotnet run`.
// For a secured cluster, set ORRERY_ADDR, ORRERY_TOKEN_FILE and ORRERY_CA_FILE.
using Orrery;

var builder = Host.CreateApplicationBuilder(args);
builder.Services.AddOrrery().AddHandler<Report, BuildReport>("report.build");
using var host = builder.Build();

var orrery = host.Services.GetRequiredService<OrreryClient>();
await orrery.EnqueueAsync("report.build", new Report("now", Pages: 3));
await orrery.EnqueueAsync("report.build", new Report("later", Pages: 3), new() { Delay = TimeSpan.FromSeconds(2) });
await orrery.PutScheduleAsync("nightly-report", "0 3 * * *", "report.build", new Report("nightly", Pages: 10));

await host.RunAsync();

record Report(string Name, int Pages);

class BuildReport(ILogger<BuildReport> logger) : IJobHandler<Report>
{
    public async Task HandleAsync(Report report, JobContext job, CancellationToken cancellationToken)
    {
        for (var page = 1; page <= report.Pages; page++)
        {
            await Task.Delay(200, cancellationToken);
            job.ReportProgress(100.0 * page / report.Pages);
        }

        logger.LogInformation("Built the report {Name}", report.Name);
    }
}
