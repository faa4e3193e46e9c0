import java.net.InetAddress;
import java.security.KeyStore;
import java.security.Security;
import javax.net.ssl.KeyManagerFactory;
import javax.net.ssl.SSLContext;

/** Usage: Pkcs11Server HOST POSITION. Serves TLS on port 8443, with the module at that position among the providers. */
public class Pkcs11Server {
    public static void main(String[] arguments) throws Exception {
        var provider = Security.getProvider("SunPKCS11").configure("java.cfg");
        Security.insertProviderAt(provider, Integer.parseInt(arguments[1]));
        var store = KeyStore.getInstance("PKCS11", provider);
        store.load(null, "none".toCharArray());

        var keys = KeyManagerFactory.getInstance("SunX509");
        keys.init(store, null);
        var tls = SSLContext.getInstance("TLS");
        tls.init(keys.getKeyManagers(), null, null);

        var listener = tls.getServerSocketFactory().createServerSocket(8443, 0, InetAddress.getByName(arguments[0]));
        System.out.println("listening");
        while (true) {
            try (var socket = listener.accept()) {
                socket.getOutputStream().write(socket.getInputStream().read());
            }
        }
    }
}
