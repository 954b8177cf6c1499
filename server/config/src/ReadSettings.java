import java.io.*;
import java.lang.reflect.*;
import java.util.*;

/**
 * Reads settings from standard input, and prints what Apache's classes make of each: `refused`, the value, or
 * `accepted` if no probe shows the value. Most are read by static initializers, so each gets a new class loader.
 */
public class ReadSettings extends ClassLoader {
    /** A class, and keys with the field or method that has their value, unless it has the key's name. */
    static final String[][] PROBES = {
        {"quorum.QuorumPeerConfig", "tickTime", "maxClientCnxns", "minSessionTimeout", "maxSessionTimeout",
            "initLimit", "syncLimit", "connectToLearnerMasterLimit", "observerMasterPort",
            "clientPortListenBacklog", "localSessionsEnabled", "localSessionsUpgradingEnabled",
            "quorumListenOnAllIPs", "reconfigEnabled", "standaloneEnabled", "peerType", "sslQuorum",
            "portUnification:shouldUsePortUnification", "multiAddress.enabled:multiAddressEnabled",
            "autopurge.snapRetainCount:snapRetainCount", "autopurge.purgeInterval:purgeInterval"},
        {"ZooKeeperServer", "skipACL", "enforceQuota", "digest.enabled:digestEnabled",
            "snapCount:getSnapCount", "serializeLastProcessedZxid.enabled:serializeLastProcessedZxidEnabled",
            "globalOutstandingLimit:getGlobalOutstandingLimit", "snapSizeLimitInKb:getSnapSizeInBytes",
            "allowSaslFailedClients:shouldAllowSaslFailedClientsConnect"},
        {"ZKDatabase", "commitLogCount", "snapshotSizeFactor"},
        {"EphemeralType", "extendedTypesEnabled:extendedEphemeralTypesEnabled"},
        {"AuthenticationHelper", "enforce.auth.enabled:enforceAuthEnabled",
            "sessionRequireClientSASLAuth:saslAuthRequired"},
        {"NIOServerCnxnFactory", "maxCnxns"},
        {"persistence.FilePadding", "preAllocSize"},
        {"persistence.FileTxnLog", "forceSync", "txnLogSizeLimitInKb:txnLogSizeLimit",
            "fsync.warningthresholdms:fsyncWarningThresholdMS"},
        {"persistence.FileTxnSnapLog", "snapshot.trust.empty:trustEmptySnapshot",
            "db.autocreate:autoCreateDB"},
        {"persistence.SnapStream", "snapshot.compression.method:streamMode"},
        {"quorum.Observer", "observer.election.DelayMs:observerElectionDelayMs",
            "observer.reconnectDelayMs:reconnectDelayMs"},
        {"quorum.LearnerMaster", "leader.maxConcurrentSnapSyncs:DEFAULT_CONCURRENT_SNAPSYNCS",
            "leader.maxConcurrentDiffSyncs:DEFAULT_CONCURRENT_DIFF_SYNCS"},
        {"admin.JettyAdminServer", "admin.serverPort:port"},
        {"admin.AdminServerFactory", "admin.enableServer:createAdminServer"},
        {"admin.Commands", "admin.rateLimiterIntervalInMS:rateLimiterInterval"},
        {"auth.DigestAuthenticationProvider", "DigestAuthenticationProvider.enabled:isEnabled",
            "DigestAuthenticationProvider.digestAlg:DIGEST_ALGORITHM"},
        {"org.apache.zookeeper.audit.ZKAuditProvider", "audit.enable:auditEnabled"},
        {"org.apache.jute.BinaryInputArchive", "jute.maxbuffer:maxBuffer"},
    };
    static final Map<String, byte[]> CLASS_FILES = new HashMap<>();

    Object config;

    public static void main(String[] arguments) throws Exception {
        Properties clean = System.getProperties();
        for (Scanner input = new Scanner(System.in); input.hasNextLine(); ) {
            System.setProperties((Properties) clean.clone());
            try {
                System.out.println(new ReadSettings().read(input.nextLine()));
            } catch (InvocationTargetException | ExceptionInInitializerError refusal) {
                System.out.println("refused");
            }
        }
        System.exit(0);
    }

    Object read(String setting) throws Exception {
        Properties file = new Properties();
        file.load(new StringReader("dataDir=./data\nclientPort=2181"));
        boolean isOption = setting.startsWith("-D");
        (isOption ? System.getProperties() : file).load(new StringReader(setting.substring(isOption ? 2 : 0)));
        config = find("quorum.QuorumPeerConfig").getConstructor().newInstance();
        config.getClass().getMethod("parseProperties", Properties.class).invoke(config, file);
        String key = setting.replaceAll("^(-D)?(zookeeper\\.)?|=.*", "");
        for (String[] probes : PROBES) {
            for (String probe : probes) {
                String[] names = probe.split(":");
                if (names[0].equals(key)) {
                    return inUnitsOfKey(key, get(find(probes[0]), null, names[names.length - 1]));
                }
            }
        }
        return "accepted";
    }

    Object inUnitsOfKey(String key, Object value) throws Exception {
        switch (key) {
            case "preAllocSize": case "snapSizeLimitInKb": case "txnLogSizeLimitInKb":
                return (Long) value / 1024;
            case "forceSync": case "skipACL":
                return (Boolean) value ? "yes" : "no";
            case "snapshot.compression.method":
                return get(value.getClass(), value, "getName");
            case "admin.enableServer":
                return value.getClass() == find("admin.JettyAdminServer");
            default:
                return value;
        }
    }

    /** The value of a field or method. Creates an object if one is needed and `object` is null. */
    Object get(Class<?> type, Object object, String name) throws Exception {
        for (Class<?> owner = type; owner != null; owner = owner.getSuperclass()) {
            List<Member> members = new ArrayList<>(List.of(owner.getDeclaredFields()));
            members.addAll(List.of(owner.getDeclaredMethods()));
            for (Member member : members) {
                if (member.getName().equals(name)) {
                    ((AccessibleObject) member).setAccessible(true);
                    if (object == null && !Modifier.isStatic(member.getModifiers())) {
                        object = create(type);
                    }
                    return member instanceof Field ? ((Field) member).get(object) : ((Method) member).invoke(object);
                }
            }
        }
        throw new NoSuchFieldException(name);
    }

    Object create(Class<?> type) throws Exception {
        File dir = new File(".");
        switch (type.getSimpleName()) {
            case "QuorumPeerConfig":
                return config;
            case "FileTxnLog":
                return type.getConstructor(File.class).newInstance(dir);
            case "FileTxnSnapLog":
                return type.getConstructor(File.class, File.class).newInstance(dir, dir);
            case "ZKDatabase":
                return type.getConstructors()[0].newInstance((Object) null);
            case "ZooKeeperServer":
                return type.getConstructor(File.class, File.class, int.class).newInstance(dir, dir, 3000);
            case "NIOServerCnxnFactory":
                Object factory = type.getConstructor().newInstance();
                get(type, factory, "initMaxCnxns");
                return factory;
            default:
                return type.getConstructor().newInstance();
        }
    }

    Class<?> find(String name) throws ClassNotFoundException {
        return loadClass(name.startsWith("org.") ? name : "org.apache.zookeeper.server." + name);
    }

    @Override
    protected Class<?> loadClass(String name, boolean resolve) throws ClassNotFoundException {
        if (!name.startsWith("org.apache.zookeeper.") && !name.startsWith("org.apache.jute.")) {
            return super.loadClass(name, resolve);
        }
        byte[] bytes = CLASS_FILES.computeIfAbsent(name.replace('.', '/') + ".class", path -> {
            try (InputStream file = getResourceAsStream(path)) {
                return file.readAllBytes();
            } catch (IOException error) {
                throw new UncheckedIOException(error);
            }
        });
        Class<?> loaded = findLoadedClass(name);
        return loaded != null ? loaded : defineClass(name, bytes, 0, bytes.length);
    }
}
