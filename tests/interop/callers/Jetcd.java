// Makes calls with jetcd. bench/faults/callers.py describes the input and output.
import static java.nio.charset.StandardCharsets.UTF_8;

import io.etcd.jetcd.ByteSequence;
import io.etcd.jetcd.Client;
import io.etcd.jetcd.Watch;
import io.etcd.jetcd.options.WatchOption;
import java.io.BufferedReader;
import java.io.File;
import java.io.InputStreamReader;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicReference;

public class Jetcd {
    // jetcd also reports errors after which it resumes, so only completion ends a watch.
    static CompletableFuture<Void> watch(Client client, ByteSequence prefix) {
        var outcome = new CompletableFuture<Void>();
        var lastError = new AtomicReference<Throwable>(new Exception("the watch was closed"));
        var options = WatchOption.builder().isPrefix(true).withRevision(1).withRequireLeader(true);
        client.getWatchClient().watch(prefix, options.build(), Watch.listener(reply -> {
            for (var event : reply.getEvents()) {
                if (event.getKeyValue().getKey().toString(UTF_8).endsWith("/last")) {
                    outcome.complete(null);
                }
            }
        }, lastError::set, () -> outcome.completeExceptionally(lastError.get())));
        return outcome;
    }

    static CompletableFuture<?> call(Client client, String verb, ByteSequence key) {
        return switch (verb) {
            case "put" -> client.getKVClient().put(key, ByteSequence.from("v", UTF_8));
            case "get" -> client.getKVClient().get(key);
            default -> watch(client, key);
        };
    }

    public static void main(String[] endpoints) throws Exception {
        var builder = Client.builder().endpoints(endpoints);
        var authority = System.getenv("ETCDCTL_CACERT");
        if (authority != null) {
            builder.authority("localhost").sslContext(tls -> tls.trustManager(new File(authority)));
        }
        var client = builder.build();
        new BufferedReader(new InputStreamReader(System.in, UTF_8)).lines().forEach(line -> {
            var words = line.split(" ");
            call(client, words[1], ByteSequence.from(words[2], UTF_8))
                .orTimeout(Long.parseLong(words[3]), TimeUnit.SECONDS)
                .whenComplete((reply, error) -> System.out.println(
                    words[0] + (error == null ? "" : " " + error.toString().replace('\n', ' '))));
        });
        System.exit(0);
    }
}
