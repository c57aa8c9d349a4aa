import java.nio.charset.StandardCharsets;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.Queue;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Semaphore;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerInterceptor;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.clients.producer.RecordMetadata;
import org.apache.kafka.common.serialization.ByteArraySerializer;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.kstream.Consumed;
import org.apache.kafka.streams.kstream.Produced;

/**
 * The Java client and Kafka Streams with their default settings (see untuned-clients.ts).
 *
 * <p>`flood` sends as fast as it can, and `wait` waits for each record. `streams` fills the topic TOPIC-input, and then
 * runs a topology that writes one record to TOPIC for each of those records.
 */
public final class UntunedClient {
  private static final int RECORD_BYTES = 1_000;
  /**
   * This is 17 times the producer's own window for three partitions. Without a limit, the producer would fill its buffer
   * of 32 MB, and a run would take a minute longer.
   */
  private static final int UNACKNOWLEDGED_MAX = 4_096;
  private static final int INPUT_KEYS = 90;

  private static final long STARTED_NS = System.nanoTime();
  private static final Semaphore WINDOW = new Semaphore(UNACKNOWLEDGED_MAX);
  /** Acknowledgements are paired with these times in order, which is exact only for one partition. */
  private static final Queue<Long> SENT_NS = new ConcurrentLinkedQueue<>();
  private static final StringBuffer TIMINGS = new StringBuffer();

  private static long durationNs;
  private static long endNs;
  private static int recordsMax;
  private static int sent;

  public static void main(String[] args) throws Exception {
    String workload = args[0];
    String bootstrap = args[1];
    String topic = args[2];
    durationNs = Long.parseLong(args[3]) * 1_000_000_000L;
    recordsMax = Integer.parseInt(args[4]);
    if (workload.equals("streams")) {
      fill(bootstrap, topic + "-input");
      process(bootstrap, topic);
    } else {
      produce(bootstrap, topic, workload.equals("wait"));
    }
    System.out.print(TIMINGS);
  }

  private static void produce(String bootstrap, String topic, boolean waits) throws Exception {
    try (var producer = producer(Map.of("bootstrap.servers", bootstrap))) {
      producer.partitionsFor(topic);
      while (hasNext()) {
        var result = producer.send(new ProducerRecord<>(topic, next()), (metadata, error) -> acknowledged(error));
        if (waits) {
          result.get();
        }
      }
    }
  }

  /** This producer is tuned, because it is not measured. */
  private static void fill(String bootstrap, String topic) {
    try (var producer = producer(Map.of("bootstrap.servers", bootstrap, "batch.size", 1_000_000, "linger.ms", 100))) {
      for (int number = 0; number < recordsMax; number++) {
        byte[] key = Integer.toString(number % INPUT_KEYS).getBytes(StandardCharsets.US_ASCII);
        producer.send(new ProducerRecord<>(topic, key, valueOf(number)), (metadata, error) -> exitOn(error));
      }
    }
  }

  private static void process(String bootstrap, String topic) throws InterruptedException {
    var ended = new CountDownLatch(1);
    var builder = new StreamsBuilder();
    builder
        .stream(topic + "-input", Consumed.with(Serdes.ByteArray(), Serdes.ByteArray()))
        .flatMapValues(input -> {
          List<byte[]> output = hasNext() ? List.of(next()) : List.of();
          if (!hasNext()) {
            ended.countDown();
          }
          return output;
        })
        .to(topic, Produced.with(Serdes.ByteArray(), Serdes.ByteArray()));
    var settings = new Properties();
    settings.put("bootstrap.servers", bootstrap);
    settings.put("application.id", topic);
    settings.put("producer.interceptor.classes", Acknowledgements.class.getName());
    try (var streams = new KafkaStreams(builder.build(), settings)) {
      streams.setUncaughtExceptionHandler(error -> {
        exitOn(error);
        return null;
      });
      streams.start();
      ended.await();
    }
  }

  /** Kafka Streams has no other way to report an acknowledgement. */
  public static final class Acknowledgements implements ProducerInterceptor<byte[], byte[]> {
    @Override
    public ProducerRecord<byte[], byte[]> onSend(ProducerRecord<byte[], byte[]> record) {
      return record;
    }

    @Override
    public void onAcknowledgement(RecordMetadata metadata, Exception error) {
      acknowledged(error);
    }

    @Override
    public void configure(Map<String, ?> configs) {}

    @Override
    public void close() {}
  }

  private static KafkaProducer<byte[], byte[]> producer(Map<String, Object> settings) {
    return new KafkaProducer<>(settings, new ByteArraySerializer(), new ByteArraySerializer());
  }

  /** The time starts with the first record. */
  private static boolean hasNext() {
    return sent == 0 || (sent < recordsMax && System.nanoTime() < endNs);
  }

  private static byte[] next() {
    WINDOW.acquireUninterruptibly();
    long nowNs = System.nanoTime();
    if (sent == 0) {
      endNs = nowNs + durationNs;
    }
    SENT_NS.add(nowNs);
    return valueOf(sent++);
  }

  private static byte[] valueOf(int number) {
    byte[] digits = Integer.toString(number).getBytes(StandardCharsets.US_ASCII);
    byte[] value = Arrays.copyOf(digits, RECORD_BYTES);
    Arrays.fill(value, digits.length, RECORD_BYTES, (byte) 'x');
    return value;
  }

  private static void acknowledged(Exception error) {
    exitOn(error);
    TIMINGS.append(msOf(SENT_NS.remove()) + " " + msOf(System.nanoTime()) + "\n");
    WINDOW.release();
  }

  private static double msOf(long ns) {
    return (ns - STARTED_NS) / 1_000 / 1_000.0;
  }

  private static void exitOn(Throwable error) {
    if (error != null) {
      error.printStackTrace();
      Runtime.getRuntime().halt(1);
    }
  }
}
