/// The short authentication string that the user compares on both screens: 32 bits derived from the
/// key exchange.
///
/// No two words start with the same three letters.
package enum PairingWords {
    static let count = 4

    /// - Parameter bytes: one for each word.
    static func text(of bytes: some Sequence<UInt8>) -> String {
        bytes.prefix(count).map { String(list[Int($0)]) }.joined(separator: " ")
    }

    package static let list: [Substring] =
        """
        acorn alarm album almond amber anchor angel ankle apple apron arrow atlas autumn badge
        bagel bamboo banjo barrel basket beacon bench berry blanket bottle branch bread bridge
        broom bucket butter cabin cactus camel candle carpet castle cellar cherry chimney circus
        clock cobra coffee comet copper coral cotton cousin cradle crown cube dagger daisy dancer
        desert dinner doctor dolphin donkey dragon drum duck dune eagle earth echo elbow ember
        empire engine evening fabric falcon farmer feather fence ferry fiddle finger flag flute
        forest fossil frame friend fruit funnel galaxy garden gate giant ginger glacier glove
        goblet gorilla grape guitar hammer harbor hazel hedge helmet hill hockey honey horse hotel
        hunter icicle igloo indigo insect iron island ivory jacket jaguar jelly jigsaw jungle jury
        kennel kettle kitten knight koala ladder lagoon lantern lemon leopard letter lily linen
        lizard lobster lotus lunch magnet mango maple marble meadow melon metal mirror mitten
        monkey morning mosaic muffin museum napkin nectar needle nickel north nugget nutmeg oasis
        ocean octopus olive onion opera orange orchid otter oven paddle palace panda parrot pebble
        pelican pepper piano pickle pigeon pilot planet plum pocket pony poppy potato prism
        pumpkin puzzle pyramid queen quilt rabbit radio raven ribbon river robot rocket rope rose
        ruby saddle salad sandal scarf school seal shadow silver skate snow soap spider spoon
        stone sugar summer swan table tailor tango teapot temple thunder ticket tiger timber toast
        tomato tower train tulip tunnel turtle unicorn valley vanilla velvet violin volcano voyage
        waffle wagon walnut water whale willow window wizard wolf yellow yogurt zebra zipper
        """.split(whereSeparator: \.isWhitespace)
}
