import java.io.BufferedReader;
import java.io.FileInputStream;
import java.io.InputStreamReader;
import java.net.Socket;
import java.security.KeyStore;
import java.security.cert.CertificateFactory;
import javax.net.ssl.SSLContext;
import javax.net.ssl.SSLSocket;
import javax.net.ssl.TrustManagerFactory;

/** Reads lines "PORT ROOT HOST", where the host "-" means any, and prints "ok" or the error of each handshake. */
public class Client {
  public static void main(String[] args) throws Exception {
    var input = new BufferedReader(new InputStreamReader(System.in));
    for (String line = input.readLine(); line != null; line = input.readLine()) {
      var fields = line.split(" ");
      var sockets = trusting(fields[1]).getSocketFactory();
      var port = Integer.parseInt(fields[0]);
      var anyHost = fields[2].equals("-");
      String result = null;
      var plain = new Socket("127.0.0.1", port);
      try (var tls = (SSLSocket) sockets.createSocket(plain, anyHost ? "127.0.0.1" : fields[2], port, true)) {
        var parameters = tls.getSSLParameters();
        parameters.setEndpointIdentificationAlgorithm(anyHost ? null : "HTTPS");
        tls.setSSLParameters(parameters);
        tls.startHandshake();
        result = "ok";
      } catch (Exception e) {
        if (result == null) { // otherwise only the close failed
          result = e.toString().replace('\n', ' ');
        }
      }
      System.out.println(result);
    }
  }

  static SSLContext trusting(String root) throws Exception {
    var store = KeyStore.getInstance(KeyStore.getDefaultType());
    store.load(null, null);
    try (var file = new FileInputStream(root)) {
      store.setCertificateEntry("root", CertificateFactory.getInstance("X.509").generateCertificate(file));
    }
    var managers = TrustManagerFactory.getInstance(TrustManagerFactory.getDefaultAlgorithm());
    managers.init(store);
    var context = SSLContext.getInstance("TLS");
    context.init(null, managers.getTrustManagers(), null);
    return context;
  }
}
