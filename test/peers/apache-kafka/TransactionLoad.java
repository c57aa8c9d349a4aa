import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Random;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.stream.Collectors;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/**
 * The load of the transaction benchmarks. It runs one command for each line of its input, so that one warm JVM serves all rounds.
 * For each command, it prints a JSON array with the duration of each repetition in milliseconds.
 *
 * <pre>
 * fill BOOTSTRAP                       writes the topic "input"
 * STEP BOOTSTRAP CLIENTS MILLISECONDS  repeats a step of Client with that many concurrent clients
 * </pre>
 */
public final class TransactionLoad {
  private static final int PARTITIONS = 10;
  private static final int RECORDS = 100;
  private static final int INPUT_RECORDS = 20_000;
  private static final byte[] VALUE = new byte[1024];
  private static final Map<String, Client> CLIENTS = new HashMap<>();
  private static final ExecutorService THREADS = Executors.newCachedThreadPool();

  public static void main(String[] args) {
    new Random().nextBytes(VALUE);
    var lines = new BufferedReader(new InputStreamReader(System.in));
    try {
      for (String line; (line = lines.readLine()) != null; ) {
        String[] words = line.split(" ");
        List<Double> durations = switch (words[0]) {
          case "fill" -> List.of(timed(() -> fill(words[1])));
          default -> repeat(words[0], words[1], Integer.parseInt(words[2]), Long.parseLong(words[3]));
        };
        System.out.println(durations.stream().map(String::valueOf).collect(Collectors.joining(",", "[", "]")));
      }
    } catch (Exception error) {
      error.printStackTrace();
    }
    // The clients' threads would keep the process alive.
    Runtime.getRuntime().halt(1);
  }

  private static double timed(Runnable step) {
    long started = System.nanoTime();
    step.run();
    return (System.nanoTime() - started) / 1e6;
  }

  private static void fill(String bootstrap) {
    try (var producer = producerOf(bootstrap, Map.of("batch.size", 1_000_000, "linger.ms", 100))) {
      for (int index = 0; index < INPUT_RECORDS; index++) {
        producer.send(new ProducerRecord<>("input", index % PARTITIONS, null, VALUE));
      }
    }
  }

  private static List<Double> repeat(String step, String bootstrap, int count, long milliseconds) throws Exception {
    List<Callable<List<Double>>> tasks = new ArrayList<>();
    for (int index = 0; index < count; index++) {
      Client client = CLIENTS.computeIfAbsent(bootstrap + "/" + index, name -> new Client(bootstrap, name));
      tasks.add(() -> {
        List<Double> durations = new ArrayList<>();
        long deadline = System.nanoTime() + milliseconds * 1_000_000;
        do {
          durations.add(timed(() -> client.run(step)));
        } while (System.nanoTime() < deadline);
        return durations;
      });
    }
    List<Double> all = new ArrayList<>();
    for (Future<List<Double>> result : THREADS.invokeAll(tasks)) all.addAll(result.get());
    return all;
  }

  private static KafkaProducer<byte[], byte[]> producerOf(String bootstrap, Map<String, Object> more) {
    Map<String, Object> settings = new HashMap<>(more);
    settings.put("bootstrap.servers", bootstrap);
    return new KafkaProducer<>(settings, new ByteArraySerializer(), new ByteArraySerializer());
  }

  private static KafkaConsumer<byte[], byte[]> consumerOf(String bootstrap, Map<String, Object> more) {
    Map<String, Object> settings = new HashMap<>(more);
    settings.putAll(Map.of("bootstrap.servers", bootstrap, "enable.auto.commit", false, "auto.offset.reset", "earliest"));
    return new KafkaConsumer<>(settings, new ByteArrayDeserializer(), new ByteArrayDeserializer());
  }

  /** One application instance. Its Kafka clients have their default settings, and start when a step first needs them. */
  private static final class Client {
    private final String bootstrap;
    /** The transactional id and the group id. */
    private final String name;
    private KafkaProducer<byte[], byte[]> transactional;
    private KafkaProducer<byte[], byte[]> plain;
    private KafkaConsumer<byte[], byte[]> consumer;
    private int consumed;

    Client(String bootstrap, String name) {
      this.bootstrap = bootstrap;
      this.name = name;
    }

    void run(String step) {
      switch (step) {
        case "write" -> transact(null);
        case "copy" -> transact(poll());
        case "produce" -> {
          if (plain == null) plain = producerOf(bootstrap, Map.of());
          send(plain, RECORDS);
          plain.flush();
        }
        case "commit" -> {
          Map<TopicPartition, OffsetAndMetadata> offsets = poll().nextOffsets();
          consumer.commitSync(offsets);
        }
        default -> throw new IllegalArgumentException("unknown step " + step);
      }
    }

    /** Writes one record for each input record, and commits the input's offsets. Without input, it only writes. */
    private void transact(ConsumerRecords<byte[], byte[]> input) {
      if (transactional == null) {
        transactional = producerOf(bootstrap, Map.of("transactional.id", name));
        transactional.initTransactions();
      }
      transactional.beginTransaction();
      send(transactional, input == null ? RECORDS : input.count());
      if (input != null) transactional.sendOffsetsToTransaction(input.nextOffsets(), consumer.groupMetadata());
      transactional.commitTransaction();
    }

    private static void send(KafkaProducer<byte[], byte[]> producer, int count) {
      for (int index = 0; index < count; index++) {
        producer.send(new ProducerRecord<>("output", index % PARTITIONS, null, VALUE));
      }
    }

    /** Returns the next input records. At the end of the input, it starts again at the beginning. */
    private ConsumerRecords<byte[], byte[]> poll() {
      if (consumer == null) {
        consumer = consumerOf(bootstrap, Map.of("group.id", name, "isolation.level", "read_committed", "max.poll.records", RECORDS));
        consumer.subscribe(List.of("input"));
      }
      // Seeking before the end avoids a long poll, which would delay the fetch after the seek.
      if (consumed >= INPUT_RECORDS / 2) {
        consumer.assignment().forEach(partition -> consumer.seek(partition, 0));
        consumed = 0;
      }
      for (long deadline = System.currentTimeMillis() + 60_000; System.currentTimeMillis() < deadline; ) {
        ConsumerRecords<byte[], byte[]> records = consumer.poll(Duration.ofSeconds(1));
        consumed += records.count();
        if (!records.isEmpty()) return records;
      }
      throw new IllegalStateException("no input arrived within 60 s");
    }
  }
}
