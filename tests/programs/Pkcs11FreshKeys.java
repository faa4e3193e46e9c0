import java.io.ByteArrayOutputStream;
import java.io.ObjectOutputStream;
import java.security.*;
import java.security.interfaces.ECKey;
import java.security.interfaces.RSAPrivateCrtKey;
import java.security.spec.*;
import java.util.Arrays;
import java.util.concurrent.Callable;
import javax.crypto.Cipher;
import javax.crypto.KeyAgreement;

/** Generates and uses key pairs without naming a provider, while the module is the first one. Prints what fails. */
public class Pkcs11FreshKeys {
    static final byte[] DATA = new byte[20];

    public static void main(String[] arguments) throws Exception {
        var foreignRsa = generate("RSA", 2048);
        var foreignEc = generate("EC", 256);
        Security.insertProviderAt(Security.getProvider("SunPKCS11").configure("java.cfg"), 1);

        for (int bits : new int[] {1024, 2048, 2056}) {
            var pair = generate("RSA", bits);
            check("RSA " + bits, () -> ((RSAPrivateCrtKey) pair.getPrivate()).getModulus().bitLength() == bits);
            check("RSA encoding", () -> encodes(pair));
            for (var hash : "NONE MD5 SHA1 SHA224 SHA256 SHA384 SHA512 SHA512/256 SHA3-256".split(" ")) {
                check(hash + "withRSA", () -> signs(hash + "withRSA", pair, foreignRsa));
            }
            for (int salt : new int[] {0, 20, 32, bits / 8 - 34}) {
                check("PSS " + salt, () -> signsPss(pair, salt));
            }
            for (var padding : "PKCS1Padding OAEPPadding OAEPWithSHA-256AndMGF1Padding".split(" ")) {
                check(padding, () -> decrypts("RSA/ECB/" + padding, pair));
            }
        }

        for (int bits : new int[] {256, 384, 521}) {
            var pair = generate("EC", bits);
            var peer = generate("EC", bits);
            check("EC " + bits, () -> ((ECKey) pair.getPrivate()).getParams().getOrder().bitLength() == bits);
            check("EC encoding", () -> encodes(pair));
            check("ECDH", () -> Arrays.equals(agree(pair, peer), agree(peer, pair)));
            for (var hash : "NONE SHA1 SHA224 SHA256 SHA384 SHA512 SHA3-256".split(" ")) {
                for (var scheme : new String[] {"withECDSA", "withECDSAinP1363Format"}) {
                    check(hash + scheme, () -> signs(hash + scheme, pair, foreignEc));
                }
            }
        }

        check("Ed25519", () -> signs("Ed25519", generate("Ed25519", 255)));
        check("exponent 3", () -> {
            var generator = KeyPairGenerator.getInstance("RSA");
            generator.initialize(new RSAKeyGenParameterSpec(2048, RSAKeyGenParameterSpec.F0));
            return ((RSAPrivateCrtKey) generator.generateKeyPair().getPrivate()).getPublicExponent().intValue() == 3;
        });
        System.out.println("done");
    }

    static void check(String name, Callable<Boolean> works) {
        try {
            if (!works.call()) {
                System.out.println(name + ": wrong result");
            }
        } catch (Exception error) {
            System.out.println(name + ": " + error);
        }
    }

    static KeyPair generate(String algorithm, int bits) throws Exception {
        var generator = KeyPairGenerator.getInstance(algorithm);
        generator.initialize(bits);
        return generator.generateKeyPair();
    }

    static boolean encodes(KeyPair pair) throws Exception {
        new ObjectOutputStream(new ByteArrayOutputStream()).writeObject(pair);

        var algorithm = pair.getPublic().getAlgorithm();
        var factory = KeyFactory.getInstance(algorithm);
        var secret = factory.generatePrivate(new PKCS8EncodedKeySpec(pair.getPrivate().getEncoded()));
        var known = factory.generatePublic(new X509EncodedKeySpec(pair.getPublic().getEncoded()));
        return signs(algorithm.equals("EC") ? "SHA256withECDSA" : "SHA256withRSA", new KeyPair(known, secret));
    }

    /** Uses one object for everything, which keeps the provider that has accepted the first key. */
    static boolean signs(String algorithm, KeyPair... pairs) throws Exception {
        var signer = Signature.getInstance(algorithm);
        var isValid = true;
        for (var pair : pairs) {
            signer.initSign(pair.getPrivate());
            signer.update(DATA);
            var signature = signer.sign();

            signer.initVerify(pair.getPublic());
            signer.update(DATA);
            isValid &= signer.verify(signature);
        }
        return isValid;
    }

    static boolean signsPss(KeyPair pair, int salt) throws Exception {
        var parameters = new PSSParameterSpec("SHA-256", "MGF1", MGF1ParameterSpec.SHA256, salt, 1);
        var signer = Signature.getInstance("RSASSA-PSS");
        signer.initSign(pair.getPrivate());
        signer.setParameter(parameters);
        signer.update(DATA);
        var signature = signer.sign();

        signer.initVerify(pair.getPublic());
        signer.update(DATA);
        if (!signer.verify(signature)) {
            return false;
        }

        var verifier = Signature.getInstance("RSASSA-PSS");
        verifier.initVerify(pair.getPublic());
        verifier.setParameter(parameters);
        verifier.update(DATA, 0, 1);
        if (verifier.verify(signature)) {
            return false;
        }

        var software = Signature.getInstance("RSASSA-PSS", "SunRsaSign");
        software.initVerify(pair.getPublic());
        software.setParameter(parameters);
        software.update(DATA);
        verifier.update(DATA);
        return verifier.verify(signature) && software.verify(signature);
    }

    static boolean decrypts(String transformation, KeyPair pair) throws Exception {
        var sender = Cipher.getInstance(transformation);
        sender.init(Cipher.ENCRYPT_MODE, pair.getPublic());

        var receiver = Cipher.getInstance(transformation);
        receiver.init(Cipher.DECRYPT_MODE, pair.getPrivate());
        return Arrays.equals(DATA, receiver.doFinal(sender.doFinal(DATA)));
    }

    static byte[] agree(KeyPair own, KeyPair peer) throws Exception {
        var agreement = KeyAgreement.getInstance("ECDH");
        agreement.init(own.getPrivate());
        agreement.doPhase(peer.getPublic(), true);
        return agreement.generateSecret();
    }
}
