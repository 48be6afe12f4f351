/// <summary>A handler that an application would test without a cluster.</summary>
class Forward(OrreryClient orrery) : IJobHandler<string, (string, int)>
{
    public async Task<(string, int)> HandleAsync(string name, JobContext job, CancellationToken token)
    {
        job.Log("forwarding");
        job.ReportProgress(50);
        return (await orrery.EnqueueAsync("next", (name, job.Attempt), cancellationToken: token)).GetResult<(string, int)>();
    }
}

class EchoingClient : OrreryClient
{
    public override Task<JobInfo> EnqueueAsync<TPayload>(string type, TPayload payload, JobOptions? options = null, CancellationToken token = default) =>
        Task.FromResult(new JobInfo(1, type, "default", "completed").WithResult(payload));
}
