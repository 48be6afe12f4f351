using Microsoft.AspNetCore.Http.Json;
using Microsoft.Extensions.Configuration;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.DependencyInjection.Extensions;
using Microsoft.Extensions.Options;

namespace Orrery;

/// <summary>Adds Orrery to a host.</summary>
public static class OrreryServiceCollectionExtensions
{
    /// <summary>
    /// Registers <see cref="OrreryClient"/>. The host runs an agent only if you also add a handler.
    /// Payloads and results use the JSON options that <c>ConfigureHttpJsonOptions</c> sets.
    /// </summary>
    public static OrreryBuilder AddOrrery(this IServiceCollection services, Action<OrreryOptions>? configure = null)
    {
        var options = services.AddOptions<OrreryOptions>();
        if (!services.Any(service => service.ServiceType == typeof(Endpoints)))
        {
            options.Configure<IConfiguration>(Bind).PostConfigure<IEnumerable<Registration>, ILogger<OrreryOptions>>(Complete);
            services.AddSingleton<Endpoints>();
            services.AddSingleton<AgentGauges>();
            services.TryAddSingleton(provider => new OrreryClient(
                provider.GetRequiredService<Endpoints>(),
                provider.GetRequiredService<IOptions<OrreryOptions>>().Value,
                PayloadJson.From(provider.GetRequiredService<IOptions<JsonOptions>>().Value.SerializerOptions)));
        }

        if (configure is not null)
        {
            options.Configure(configure);
        }

        return new OrreryBuilder(services);
    }

    private static void Complete(OrreryOptions options, IEnumerable<Registration> handlers, ILogger logger)
    {
        OptionChecks.Check(options, handlers.Any(), logger);
        options.ApplyEnvironment();
    }

    private static void Bind(OrreryOptions options, IConfiguration configuration)
    {
        var section = configuration.GetSection("Orrery");
        OptionChecks.CheckSection(section);
        section.Bind(options);

        // The binder ignores a string where it expects an array, as in --Orrery:Queues=mail.
        if (section["Queues"] is { Length: > 0 } queues)
        {
            options.Queues = OrreryOptions.SplitList(queues);
        }
    }
}

/// <summary>Registers handlers. Each attempt resolves its handler from a new dependency-injection scope.</summary>
public sealed class OrreryBuilder
{
    private readonly IServiceCollection services;

    internal OrreryBuilder(IServiceCollection services) => this.services = services;

    /// <summary>Runs the jobs of a type, such as <c>email.send</c>, with a handler that has no result.</summary>
    public OrreryBuilder AddHandler<TPayload, THandler>(string type) where THandler : class, IJobHandler<TPayload> =>
        Add<THandler>(new(type, typeof(TPayload), typeof(object), async (scope, payload, job, token) =>
        {
            await scope.GetRequiredService<THandler>().HandleAsync((TPayload)payload!, job, token);
            return null;
        }));

    /// <summary>Runs the jobs of a type with a handler whose return value is the job's result.</summary>
    public OrreryBuilder AddHandler<TPayload, TResult, THandler>(string type) where THandler : class, IJobHandler<TPayload, TResult> =>
        Add<THandler>(new(type, typeof(TPayload), typeof(TResult), async (scope, payload, job, token) =>
            await scope.GetRequiredService<THandler>().HandleAsync((TPayload)payload!, job, token)));

    private OrreryBuilder Add<THandler>(Registration registration) where THandler : class
    {
        if (string.IsNullOrEmpty(registration.Type) || registration.Type.Contains('*'))
        {
            throw new ArgumentException($"\"{registration.Type}\" is not a job type; use an exact name such as email.send.");
        }

        services.AddSingleton(registration);
        services.TryAddScoped<THandler>();
        services.TryAddSingleton<HandlerRunner>();
        services.TryAddEnumerable(ServiceDescriptor.Singleton<ILoggerProvider, JobLoggerProvider>());
        services.AddHostedService<AgentService>();
        return this;
    }
}
