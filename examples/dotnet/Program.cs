// A worker that also enqueues an immediate, a delayed and a recurring job. Start `orrery dev`, and then `dotnet run`.
//
// For a secured cluster, set ORRERY_ADDR, ORRERY_CA_FILE and ORRERY_TOKEN_FILE. Saving a schedule needs the operator role:
//
//     orrery identity grant reports agent --type report.build
//     orrery identity grant reports operator --type report.build
//     orrery token create reports > reports.token
using Orrery;

var builder = Host.CreateApplicationBuilder(args);
builder.Services.AddOrrery().AddHandler<Report, BuildReport>("report.build");
using var host = builder.Build();

var orrery = host.Services.GetRequiredService<OrreryClient>();
await orrery.EnqueueAsync("report.build", new Report("sales", Pages: 3));
await orrery.EnqueueAsync("report.build", new Report("refunds", Pages: 2), new() { Delay = TimeSpan.FromSeconds(2) });
await orrery.PutScheduleAsync("nightly-inventory", "0 3 * * *", "report.build", new Report("inventory", Pages: 5), new() { Overlap = "skip" });

await host.RunAsync();

record Report(string Name, int Pages);

class BuildReport(ILogger<BuildReport> logger) : IJobHandler<Report>
{
    public async Task HandleAsync(Report report, JobContext job, CancellationToken cancellationToken)
    {
        logger.LogInformation("Building the {Name} report", report.Name);

        for (var page = 1; page <= report.Pages; page++)
        {
            await Task.Delay(TimeSpan.FromMilliseconds(200), cancellationToken);
            job.ReportProgress(100.0 * page / report.Pages, $"Page {page} of {report.Pages}");
        }
    }
}
