// Records which clients each subnet matches in Kafka's authorizer, or null if Kafka refuses the subnet:
//
//     java -cp kafka-clients-4.4.0.jar CaptureSubnets.java > kafka-subnets.json
import java.net.InetAddress;
import java.util.List;
import java.util.stream.Collectors;
import org.apache.kafka.server.authorizer.internals.CidrUtils;

List<String> CLIENTS = List.of(
    "9.255.255.255", "10.0.0.0", "10.0.0.1", "10.0.0.2", "10.0.0.255", "10.0.1.0", "10.255.255.255", "127.0.0.1", "192.168.1.7", "255.255.255.255",
    "::ffff:10.0.0.1", "::1", "::a00:1", "2001:db8::", "2001:db8::1", "2001:db8:ffff:ffff:ffff:ffff:ffff:ffff", "2001:db9::", "fe80::a", "fe80::a%1", "ff02::1");

List<String> SUBNETS = List.of(
    "0.0.0.0/0", "10.1.2.3/0", "0.0.0.0/1", "128.0.0.0/1", "10.0.0.0/8", "10.9.9.9/8", "10.0.0.0/23", "10.0.0.0/24", "10.0.0.0/31", "10.0.0.1/32", "0.0.0.0/32", "255.255.255.255/32",
    "010.0.0.0/8", "10.000.0.01/32", "10.0.0.0/08", "10.0.0.0/008", "10.0.0.0/+8", "10.0.0.0/33", "10.0.0.0/-1", "10.0.0.0/", "/8", "10/8", "10.0.0/24", "256.0.0.0/8", "10.0.0.0/8/8",
    "10.0.0.0/255.0.0.0", " 10.0.0.0/8", "10.0.0.0/8 ", "10.0.0.0/8,11.0.0.0/8", "localhost/8", "*/0",
    "::/0", "::/1", "8000::/1", "::/96", "::1/128", "2001:db8::/32", "2001:db8::/31", "2001:db8::/127", "2001:DB8:0:0:0:0:0:0/32", "2001:0db8::1/32", "2001:00db8::/32", "[2001:db8::]/32",
    "fe80::/10", "fe80::%1/64", "::10.0.0.0/104", "::ffff:10.0.0.0/104", "::ffff:10.0.0.0/8", "::ffff:0:0/96", "::fffe:0:0/95", "2001:db8::/032", "2001:db8::/+32", "2001:db8::/0032", "::/-0", "2001:db8::/129",
    "2001:db8::/", "2001:db8:::/32", "[2001:db8::/32");

void main() {
    IO.println(SUBNETS.stream().map(subnet -> "    \"%s\": %s".formatted(subnet, matches(subnet)))
        .collect(Collectors.joining(",\n", "{\n  \"clients\": " + json(CLIENTS) + ",\n  \"subnets\": {\n", "\n  }\n}")));
}

String matches(String subnet) {
    try {
        CidrUtils.validate(subnet);
    } catch (IllegalArgumentException refused) {
        return "null";
    }
    return json(CLIENTS.stream().filter(client -> CidrUtils.isInRange(InetAddress.ofLiteral(client).getHostAddress(), subnet)).toList());
}

String json(List<String> texts) {
    return texts.stream().map("\"%s\""::formatted).collect(Collectors.joining(", ", "[", "]"));
}
