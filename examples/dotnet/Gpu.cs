// Runs a job on the least busy GPU agent. Start `orrery dev`, and then each command in its own terminal:
//
//     dotnet run --file Gpu.cs -- --Orrery:AgentId=gpu-1 --load=0.9
//     dotnet run --file Gpu.cs -- --Orrery:AgentId=gpu-2 --load=0.2
//     dotnet run --file Gpu.cs -- --scene=teapot
#:sdk Microsoft.NET.Sdk.Web
#:package OrreryIO.Sdk@0.3.0
#:property PublishAot=false
using Orrery;

var builder = Host.CreateApplicationBuilder(args);
builder.Services.AddOrrery(options => options.Group = "gpu").AddHandler<string, string, Render>("scene.render");
using var host = builder.Build();

if (builder.Configuration["scene"] is { } scene)
{
    var orrery = host.Services.GetRequiredService<OrreryClient>();
    var job = await orrery.EnqueueAsync("scene.render", scene, new() { Requires = "group=gpu", Placement = "lowest gpu_load" });
    Console.WriteLine((await orrery.WaitAsync(job.Id)).GetResult<string>());
    return;
}

// A real agent measures its GPU, and sets the gauge every few seconds.
host.Services.GetRequiredService<AgentGauges>().Set("gpu_load", builder.Configuration.GetValue<double>("load"));
await host.RunAsync();

class Render(IConfiguration configuration) : IJobHandler<string, string>
{
    public Task<string> HandleAsync(string scene, JobContext job, CancellationToken cancellationToken) =>
        Task.FromResult($"{configuration["Orrery:AgentId"]} rendered {scene}");
}
