import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.net.HttpURLConnection;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpRequest.BodyPublishers;
import java.net.http.HttpResponse.BodyHandlers;

/** Sends each line of stdin, "METHOD URL BODY", with the defaults of the named client, and prints the response. */
public class Defaults {
  static final HttpClient client = HttpClient.newHttpClient();

  public static void main(String[] arguments) throws Exception {
    var lines = new BufferedReader(new InputStreamReader(System.in));
    for (String line; (line = lines.readLine()) != null; ) {
      var words = line.split(" ", 3);
      var url = URI.create(words[1]);
      var isModern = arguments[0].equals("HttpClient");
      var response = isModern ? withHttpClient(words[0], url, words[2]) : withUrlConnection(words[0], url, words[2]);
      System.out.println(response.strip());
    }
  }

  static String withHttpClient(String method, URI url, String body) throws Exception {
    var publisher = body.isEmpty() ? BodyPublishers.noBody() : BodyPublishers.ofString(body);
    var response = client.send(HttpRequest.newBuilder(url).method(method, publisher).build(), BodyHandlers.ofString());
    return response.statusCode() + " " + response.body();
  }

  static String withUrlConnection(String method, URI url, String body) throws Exception {
    var connection = (HttpURLConnection) url.toURL().openConnection();
    connection.setRequestMethod(method);
    if (!body.isEmpty()) {
      connection.setDoOutput(true);
      connection.getOutputStream().write(body.getBytes());
    }
    var status = connection.getResponseCode();
    try (var response = status < 400 ? connection.getInputStream() : connection.getErrorStream()) {
      return status + " " + new String(response.readAllBytes());
    }
  }
}
